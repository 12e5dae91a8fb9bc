package buckets

// A call on a hung network mount never returns, and nothing can cancel it. So each call runs on a goroutine of its own, which
// the caller abandons if it makes no progress. Every such goroutine holds a thread, so their number is limited.

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

const (
	maxHung = 16
	// slowestSync is the rate, in bytes per second, that a sync must reach. It shows no progress until it ends.
	slowestSync = 1 << 20
)

// mount is a directory whose calls fail if they hang.
type mount struct {
	dir     directory
	timeout time.Duration
	hung    atomic.Int64 // the calls that were abandoned, and have not returned
}

// watch runs a call, which must use progress at least once in the given time. If the call is abandoned, and succeeds later,
// release gets its result.
func watch[T any](m *mount, limit time.Duration, call func(progress func()) (T, error), release func(T)) (none T, _ error) {
	hangs := func() error {
		return fmt.Errorf("the directory %s has not answered for %v: check its mount", m.dir, m.timeout)
	}
	if m.hung.Load() >= maxHung {
		return none, hangs()
	}
	type result struct {
		value T
		err   error
	}
	results, timer := make(chan result, 1), time.NewTimer(limit)
	defer timer.Stop()
	go func() {
		value, err := call(func() { timer.Reset(limit) })
		results <- result{value, err}
	}()
	select {
	case r := <-results:
		return r.value, r.err
	case <-timer.C:
	}
	m.hung.Add(1)
	go func() {
		if r := <-results; r.err == nil && release != nil {
			release(r.value)
		}
		m.hung.Add(-1)
	}()
	return none, hangs()
}

func (m *mount) run(limit time.Duration, call func(progress func()) error) error {
	_, err := watch(m, limit, func(progress func()) (struct{}, error) { return struct{}{}, call(progress) }, nil)
	return err
}

func (m *mount) writeLimit(size int64) time.Duration {
	return m.timeout + time.Duration(size/slowestSync)*time.Second
}

// progressReader reports each read.
type progressReader struct {
	io.Reader
	progress func()
}

func (r progressReader) Read(p []byte) (int, error) {
	defer r.progress()
	return r.Reader.Read(p)
}

func (m *mount) Put(name string, size int64, body io.Reader) error {
	guarded := &requestBody{r: body}
	defer guarded.end()
	return m.run(m.writeLimit(size), func(progress func()) error { return m.dir.put(name, size, progressReader{guarded, progress}) })
}

func (m *mount) Get(name string, offset, length int64) (io.ReadCloser, error) {
	open := func(func()) (io.ReadCloser, error) { return m.dir.get(name, offset, length) }
	file, err := watch(m, m.timeout, open, func(file io.ReadCloser) { file.Close() })
	if err != nil {
		return nil, err
	}
	return &mountReader{m: m, file: file}, nil
}

// mountReader reads into a buffer of its own, which an abandoned read may still fill.
type mountReader struct {
	m      *mount
	file   io.ReadCloser
	buffer []byte
	err    error
}

func (r *mountReader) Read(p []byte) (n int, _ error) {
	size := min(len(p), 1<<20)
	if r.err != nil {
		return 0, r.err
	}
	if len(r.buffer) < size {
		r.buffer = make([]byte, size)
	}
	buffer := r.buffer[:size]
	n, r.err = watch(r.m, r.m.timeout, func(func()) (int, error) { return r.file.Read(buffer) }, nil)
	return copy(p, buffer[:n]), r.err
}

func (r *mountReader) Close() error {
	go r.file.Close() // it waits for an abandoned read
	return nil
}

// List returns a single page, because each further one would have to read the directories again.
func (m *mount) List(dir, _ string) ([]string, string, error) {
	names, err := watch(m, m.timeout, func(progress func()) ([]string, error) { return m.dir.list(dir, abandonedAfter, progress) }, nil)
	return names, "", err
}

// Tidy implements bucket.Tidier.
func (m *mount) Tidy(dir string) error {
	_, err := watch(m, m.timeout, func(progress func()) ([]string, error) { return m.dir.list(dir, 0, progress) }, nil)
	return err
}

func (m *mount) Delete(name string) error {
	return m.run(m.timeout, func(func()) error { return m.dir.remove(name) })
}

func (m *mount) Copy(from, to string) error {
	size, err := watch(m, m.timeout, func(func()) (int64, error) { return m.dir.size(from) }, nil)
	if err != nil {
		return err
	}
	return m.run(m.writeLimit(size), func(func()) error {
		file, err := m.dir.get(from, 0, size)
		if err != nil {
			return err
		}
		defer file.Close()
		return m.dir.put(to, size, file)
	})
}
