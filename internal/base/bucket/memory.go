package bucket

import (
	"bytes"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Memory is a Store for tests. Its pages are short, so that few objects fill several.
type Memory struct {
	// Keeping is what Keeps returns. It must be set before the store is used.
	Keeping string

	mu      sync.Mutex
	objects map[string][]byte
}

const memoryPage = 20

// NewMemory returns an empty store.
func NewMemory() *Memory { return &Memory{objects: map[string][]byte{}} }

// Clone returns a store with the same objects.
func (m *Memory) Clone() *Memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &Memory{Keeping: m.Keeping, objects: maps.Clone(m.objects)}
}

// Names returns the names that start with a prefix, sorted.
func (m *Memory) Names(prefix string) (names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name := range m.objects {
		if strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (m *Memory) Put(name string, size int64, body io.Reader) error {
	data := make([]byte, size)
	if _, err := io.ReadFull(body, data); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects[name] = data
	return nil
}

func (m *Memory) Get(name string, offset, length int64) (io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.objects[name]
	if !ok {
		return nil, ErrMissing
	}
	if data = data[min(offset, int64(len(data))):]; length != Whole {
		data = data[:min(length, int64(len(data)))]
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

func (m *Memory) List(dir, page string) (names []string, next string, err error) {
	names = m.Names(dir)
	first, _ := slices.BinarySearch(names, page)
	if names = names[first:]; len(names) > memoryPage {
		return names[:memoryPage], names[memoryPage], nil
	}
	return names, "", nil
}

func (m *Memory) Delete(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, name)
	return nil
}

func (m *Memory) Copy(from, to string) error {
	data, err := ReadAll(m, from)
	if err != nil {
		return err
	}
	return m.Put(to, int64(len(data)), bytes.NewReader(data))
}

func (m *Memory) Keeps() (string, error) { return m.Keeping, nil }
