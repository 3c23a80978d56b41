package remote

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// openDirs has the sorted names of the directories in which the last page of a listing has ended. All keeps one in its context,
// under the key openDirsKey{}, so that a Folder reads a directory once for the whole listing and not once for each page. No other
// listing sees these names, so each listing has all objects that existed when it began.
type openDirs = sync.Map // openDir -> []string

type (
	openDirsKey struct{}
	openDir     struct {
		folder *Folder
		dir    string
	}
)

// folderPage is one call of List.
type folderPage struct {
	*Folder
	prefix, after string
	limit         int
	open          *openDirs
	found         []Object
}

// List implements Store.
func (f *Folder) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	if err := CheckList(prefix, limit); err != nil {
		return nil, err
	}
	if err := f.checkRoot(); err != nil {
		return nil, err
	}
	page := &folderPage{Folder: f, prefix: prefix, after: after, limit: limit, open: new(openDirs)}
	if open, kept := ctx.Value(openDirsKey{}).(*openDirs); kept {
		page.open = open
	}
	err := ctx.Err()
	if err == nil && limit == 1 && prefix > after && CheckName(prefix) == nil {
		err = page.add(prefix) // Stat need not read the directory
	}
	if dir, _ := path.Split(prefix); err == nil && len(page.found) < limit {
		err = page.walk(ctx, dir)
	}
	if err != nil {
		return nil, f.explain("list", prefix, err)
	}
	return page.found, nil
}

// walk adds the matching objects below dir, which is empty or ends with a slash.
func (p *folderPage) walk(ctx context.Context, dir string) error {
	names, err := p.namesIn(dir)
	if err != nil {
		return err
	}
	first, _ := slices.BinarySearch(names, max(p.prefix, p.after))
	// The directory in which the last page has ended sorts just below the name that the page ended with.
	if first > 0 && strings.HasPrefix(p.after, names[first-1]) && names[first-1] >= p.prefix {
		first--
	}
	for _, name := range names[first:] {
		if err := ctx.Err(); err != nil || !strings.HasPrefix(name, p.prefix) {
			return err
		}
		if strings.HasSuffix(name, "/") {
			err = p.walk(ctx, name)
		} else if name > p.after {
			err = p.add(name)
		}
		if err != nil || len(p.found) == p.limit {
			return err
		}
	}
	p.open.Delete(openDir{p.Folder, dir})
	return nil
}

// add adds an object unless it does not exist. Any other failure is an error, because callers take a missing object for lost.
func (p *folderPage) add(name string) error {
	info, err := p.fs.Stat(path.Join(p.root, name))
	if err == nil && !info.Dir {
		p.found = append(p.found, Object{Name: name, Size: info.Size, Modified: info.ModTime})
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// namesIn returns the full names of the entries of dir, sorted. The name of a directory ends with a slash, because the objects of
// the directory "a" sort as "a/", which is above the file "a-b".
func (p *folderPage) namesIn(dir string) ([]string, error) {
	if names, open := p.open.Load(openDir{p.Folder, dir}); open {
		return names.([]string), nil
	}
	list := p.fs.List
	if quick, has := p.fs.(interface {
		listNames(string) ([]vfs.Info, error)
	}); has {
		list = quick.listNames
	}
	entries, err := list(path.Join(p.root, dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		switch name := dir + entry.Name; {
		case CheckName(name) != nil:
		case entry.Dir:
			names = append(names, name+"/")
		default:
			names = append(names, name)
		}
	}
	slices.Sort(names)
	p.open.Store(openDir{p.Folder, dir}, names)
	return names, nil
}
