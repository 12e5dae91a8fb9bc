// Package bucket provides access to object storage.
//
// A Store has the few calls that all object stores share. Nothing relies on conditional writes: objects get unique
// names, and a Key seals their contents. Package app/buckets has the real stores.
package bucket

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// Errors that trying again does not mend. Compare them with errors.Is.
var (
	ErrMissing = errors.New("it is missing") // the object, but not the whole bucket
	ErrDamaged = errors.New("it is corrupt")
)

// Whole is the length that makes Get read an entire object.
const Whole = -1

// Store is a bucket, or a part of one. Names use slashes. All methods block, and are safe for concurrent use. They fail
// if the store makes no progress for some time. They repeat a request for up to a second, and leave outages to the caller.
type Store interface {
	// Put stores size bytes from body, which it does not read after it has returned. It may Rewind a body that is an
	// io.Seeker, and may hold any other in memory. The object appears whole or not at all, and is durable when Put returns
	// nil. After an error, it may still appear.
	Put(name string, size int64, body io.Reader) error
	// Get reads a range of an object. The reader returns io.EOF early only if the object ends there. If the transfer
	// breaks off, it returns an error that is neither io.EOF nor io.ErrUnexpectedEOF.
	Get(name string, offset, length int64) (io.ReadCloser, error)
	// List returns one page of the names in a directory, at any depth and in ascending order. dir ends with a slash. page
	// is empty for the first page, and next is empty after the last one.
	List(dir, page string) (names []string, next string, err error)
	// Delete returns nil if the object does not exist.
	Delete(name string) error
	// Copy is like Put, with the content of another object.
	Copy(from, to string) error
	// Keeps asks whether the store keeps objects after they are deleted or overwritten, and writes nothing. It returns the
	// setting that does so, such as "versioning", or "" if there is none. An error means that it could not be checked.
	Keeps() (setting string, err error)
}

// Tidier is a Store in which an interrupted write leaves bytes that List does not show.
type Tidier interface {
	// Tidy removes those from a directory, to which nobody may be writing.
	Tidy(dir string) error
}

// Runner lets code that must not block use a store. It calls work and then done, on any goroutine, but not before it
// has returned.
type Runner func(work func(Store), done func())

// Background returns a Runner that uses a goroutine for each piece of work.
func Background(s Store) Runner {
	return func(work func(Store), done func()) {
		go func() {
			work(s)
			done()
		}()
	}
}

// Home is the directory of one cluster in a store. Its methods take names inside that directory, and their errors name
// the object.
type Home struct {
	Store   Store
	Cluster string
	Key     *Key    // nil if the objects are not encrypted
	Budget  *Budget // for bulk jobs; may be nil
}

// Path returns the name of an object in the store.
func (h Home) Path(name string) string { return h.Cluster + "/" + name }

// Explain adds the name of an object to an error, which may be nil.
func (h Home) Explain(name string, err error) error {
	if err == nil {
		return nil
	}
	return &ObjectError{h.Cluster, name, err}
}

// ObjectError is an error that concerns one object.
type ObjectError struct {
	Cluster, Name string
	Err           error
}

func (e *ObjectError) Error() string {
	return fmt.Sprintf("object %s/%s: %v", e.Cluster, e.Name, e.Err)
}

func (e *ObjectError) Unwrap() error { return e.Err }

// Write seals data, which it may overwrite, and stores it as an object.
func (h Home) Write(name string, data []byte) error {
	return h.WriteSealed(name, h.Key.Seal(name, 0, data))
}

// WriteSealed stores data that the caller has sealed, and leaves it as it is.
func (h Home) WriteSealed(name string, sealed []byte) error {
	return h.Explain(name, h.Store.Put(h.Path(name), int64(len(sealed)), bytes.NewReader(sealed)))
}

// maxRead limits the size of an object that is read into memory.
const maxRead = 1 << 30

// Read returns the data that Write has stored.
func (h Home) Read(name string) ([]byte, error) {
	data, err := ReadAll(h.Store, h.Path(name))
	if err == nil {
		data, err = h.Key.Open(name, 0, data)
	}
	return data, h.Explain(name, err)
}

// ReadAll returns the bytes of an object.
func ReadAll(s Store, name string) ([]byte, error) {
	r, err := s.Get(name, 0, Whole)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, maxRead))
}

// ReadAt fills a buffer with a sealed part of an object, and returns its data, which is in the same buffer.
func (h Home) ReadAt(name string, position int64, buffer []byte) ([]byte, error) {
	r, err := h.Store.Get(h.Path(name), position, int64(len(buffer)))
	if err != nil {
		return nil, h.Explain(name, err)
	}
	defer r.Close()
	if _, err = io.ReadFull(r, buffer); err == io.EOF || err == io.ErrUnexpectedEOF {
		err = fmt.Errorf("%w: it ends before byte %d", ErrDamaged, position+int64(len(buffer)))
	} else if err == nil {
		buffer, err = h.Key.Open(name, position, buffer)
	}
	return buffer, h.Explain(name, err)
}

// Walk calls visit for each name in a directory, in ascending order, until visit returns false.
func (h Home) Walk(dir string, visit func(name string) bool) error {
	for page := ""; ; {
		names, next, err := h.Store.List(h.Path(dir), page)
		if err != nil {
			return fmt.Errorf("list %s: %w", h.Path(dir), err)
		}
		for _, name := range names {
			if !visit(name[len(h.Cluster)+1:]) {
				return nil
			}
		}
		if page = next; page == "" {
			return nil
		}
	}
}

// IsPermanent reports whether an error says that an object is missing or damaged.
func IsPermanent(err error) bool { return errors.Is(err, ErrMissing) || errors.Is(err, ErrDamaged) }

// Try writes, reads, lists and deletes an object with the given name, and says which of these fails.
func Try(s Store, dir, name string) error {
	const text = "Gregor writes this object to try the bucket. It can be deleted.\n"
	if err := s.Put(dir+name, int64(len(text)), bytes.NewReader([]byte(text))); err != nil {
		return fmt.Errorf("cannot write: %w", err)
	}
	data, reading := ReadAll(s, dir+name)
	names, _, listing := s.List(dir, "")
	switch deleting := s.Delete(dir + name); {
	case reading != nil:
		return fmt.Errorf("cannot read: %w", reading)
	case string(data) != text:
		return errors.New("the store returns other bytes than it was given")
	case listing != nil:
		return fmt.Errorf("cannot list: %w", listing)
	case len(names) == 0:
		return errors.New("the store does not list a new object")
	case deleting != nil:
		return fmt.Errorf("cannot delete: %w", deleting)
	}
	return nil
}
