package main

import (
	"path"
	"slices"
	"strings"
)

// handiwork is what operators do to the files of a broker that was stopped in order. None of it may lose a record.
var handiwork = []func(*machine){
	func(m *machine) {
		m.remove("indexes", func(name string) bool { return strings.HasSuffix(name, "index") })
	},
	func(m *machine) {
		m.checkpointRemovals++
		m.remove("checkpoints", func(name string) bool {
			return strings.HasSuffix(name, "-offset-checkpoint") || strings.HasSuffix(name, "_cleanshutdown")
		})
	},
	(*machine).movePartition,
	(*machine).leaveForeignFile,
}

// tamper changes files and syncs them.
func (m *machine) tamper(change func(*machine)) {
	m.enlargeDisk() // the operator makes room first
	defer m.applyCapacity()
	change(m)
	m.disk.Files = m.disk.Files.KillClone()
}

// files lists all files of the machine, sorted within each directory.
func (m *machine) files() (names []string) {
	for dirs := []string{"/"}; len(dirs) > 0; dirs = dirs[1:] {
		entries, err := m.disk.Files.List(dirs[0])
		m.s.check(m, err)
		for _, e := range entries {
			if name := path.Join(dirs[0], e.Name); e.Dir {
				dirs = append(dirs, name)
			} else {
				names = append(names, name)
			}
		}
	}
	return names
}

// traceFiles lists the files of all machines, for the reader of a finding.
func (s *simulation) traceFiles() {
	for _, m := range s.machineAt {
		s.tracef("%v has the files %v", m, m.files())
	}
}

// segments lists the log files of a partition in order.
func (m *machine) segments(partition string) (names []string) {
	for _, dir := range m.s.LogDirs {
		entries, _ := m.disk.Files.List(path.Join(dir, partition)) // it is in only one of them
		for _, e := range entries {
			if strings.HasSuffix(e.Name, ".log") {
				names = append(names, path.Join(dir, partition, e.Name))
			}
		}
	}
	return names
}

func (m *machine) readFile(name string) []byte {
	f, err := m.disk.Files.Open(name)
	m.s.check(m, err)
	defer f.Close()
	size, err := f.Size()
	data := make([]byte, size)
	if err == nil && size > 0 {
		_, err = f.ReadAt(data, 0)
	}
	m.s.check(m, err)
	return data
}

func (m *machine) remove(what string, matches func(name string) bool) {
	m.s.tracef("%v loses %s", m, what)
	for _, name := range m.files() {
		if matches(name) {
			m.s.check(m, m.disk.Files.Remove(name))
		}
	}
}

// movePartition moves a directory to another disk, unless the broker is moving one itself.
func (m *machine) movePartition() {
	p, dirs := pick(m.s.partitions()...), shuffled(m.s.LogDirs)
	if len(dirs) == 1 || slices.ContainsFunc(m.files(), func(name string) bool { return strings.Contains(name, "-future/") }) {
		return
	}
	if m.disk.Files.Rename(path.Join(dirs[0], p.String()), path.Join(dirs[1], p.String())) == nil {
		m.s.tracef("%v finds %v in %s", m, p, dirs[1])
	}
}

func (m *machine) leaveForeignFile() {
	name := path.Join(pick(m.s.LogDirs...), pick("", "lost+found", "backup-1", "to-delete"), "notes.txt")
	m.s.check(m, m.disk.Files.MkdirAll(path.Dir(name)))
	f, err := m.disk.Files.Create(name)
	m.s.check(m, err)
	m.s.check(m, f.Close())
	m.foreign = append(m.foreign, name)
}
