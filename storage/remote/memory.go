package remote

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Memory is a Store in memory, for tests and the simulator.
type Memory struct {
	mu      sync.Mutex
	names   []string // sorted
	objects map[string]memoryObject
}

type memoryObject struct {
	content  []byte // never changed
	modified time.Time
}

// NewMemory returns an empty store.
func NewMemory() *Memory { return &Memory{objects: map[string]memoryObject{}} }

// Clone returns an independent store with the same objects and times.
func (m *Memory) Clone() *Memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &Memory{names: slices.Clone(m.names), objects: maps.Clone(m.objects)}
}

// Put implements Store.
func (m *Memory) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if err := CheckPut(name, size); err != nil {
		return err
	}
	var stored bytes.Buffer
	if err := copyContent(&stored, content, size); err != nil {
		return fmt.Errorf("put %s: %w", name, err)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if i, found := slices.BinarySearch(m.names, name); !found {
		m.names = slices.Insert(m.names, i, name)
	}
	m.objects[name] = memoryObject{content: stored.Bytes(), modified: time.Now()}
	return nil
}

// Get implements Store.
func (m *Memory) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	if err := CheckGet(name, offset, length); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	m.mu.Lock()
	object, found := m.objects[name]
	m.mu.Unlock()
	switch {
	case !found:
		return nil, fmt.Errorf("get %s: %w", name, ErrNotFound)
	case offset+length > int64(len(object.content)):
		return nil, fmt.Errorf("get %s: %w", name, ErrShort)
	}
	return append(NewBuffer(length)[:0], object.content[offset:offset+length]...), nil
}

// List implements Store.
func (m *Memory) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	if err := CheckList(prefix, limit); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	first, _ := slices.BinarySearch(m.names, max(prefix, after+"\x00"))
	var found []Object
	for _, name := range m.names[first:] {
		if len(found) == limit || !strings.HasPrefix(name, prefix) {
			break
		}
		object := m.objects[name]
		found = append(found, Object{Name: name, Size: int64(len(object.content)), Modified: object.modified})
	}
	return found, nil
}

// Delete implements Store.
func (m *Memory) Delete(ctx context.Context, name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if i, found := slices.BinarySearch(m.names, name); found {
		m.names = slices.Delete(m.names, i, i+1)
		delete(m.objects, name)
	}
	return nil
}
