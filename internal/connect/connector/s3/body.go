package s3

import (
	"context"
	"io"
	"slices"

	"github.com/minio/minio-go/v7"
)

const (
	// ReadAt reads a file in pieces of pieceSize bytes, and caches maxPieces of them. The Parquet decoder reads all
	// columns at once, each from a different part of the file.
	pieceSize, maxPieces = 1 << 20, 64
)

// body reads the content of a file in the store. Callers use either Read or ReadAt.
type body struct {
	ctx    context.Context
	store  *store
	file   string
	failed error // the last store or network error; decoding errors do not count

	stream io.ReadCloser // used by Read
	etag   string        // identifies the version of the file that ReadAt reads
	pieces []piece       // used by ReadAt; least recently used first
}

type piece struct {
	offset int64
	data   []byte
}

// get returns a range of the file, or all of it if length is 0.
func (b *body) get(offset, length int64) (io.ReadCloser, minio.ObjectInfo, error) {
	var options minio.GetObjectOptions
	if length > 0 {
		if err := options.SetRange(offset, offset+length-1); err != nil {
			return nil, minio.ObjectInfo{}, err
		}
		if b.etag != "" {
			if err := options.SetMatchETag(b.etag); err != nil {
				return nil, minio.ObjectInfo{}, err
			}
		}
	}
	stream, info, _, err := b.store.Client.GetObject(b.ctx, b.store.Bucket, b.file, options)
	if err != nil {
		b.failed = b.store.Explain(err)
	}
	return stream, info, b.failed
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (n int, err error) {
	if b.stream == nil {
		if b.stream, _, err = b.get(0, 0); err != nil {
			return 0, err
		}
	}
	n, err = b.stream.Read(p)
	if err != nil && err != io.EOF {
		b.failed = b.store.Explain(err)
	}
	return n, err
}

// length returns the size of the file. It also pins ReadAt to the file's current version.
func (b *body) length() (int64, error) {
	info, err := b.store.Client.StatObject(b.ctx, b.store.Bucket, b.file, minio.StatObjectOptions{})
	if err != nil {
		b.failed = b.store.Explain(err)
		return 0, b.failed
	}
	b.etag = info.ETag
	return info.Size, nil
}

// ReadAt implements io.ReaderAt.
func (b *body) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) {
		data, err := b.piece((offset + int64(n)) / pieceSize * pieceSize)
		if err != nil {
			return n, err
		}
		from := (offset + int64(n)) % pieceSize
		if from >= int64(len(data)) {
			return n, io.EOF
		}
		n += copy(p[n:], data[from:])
	}
	return n, nil
}

func (b *body) piece(offset int64) ([]byte, error) {
	if i := slices.IndexFunc(b.pieces, func(p piece) bool { return p.offset == offset }); i >= 0 {
		found := b.pieces[i]
		b.pieces = append(slices.Delete(b.pieces, i, i+1), found)
		return found.data, nil
	}
	stream, _, err := b.get(offset, pieceSize)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	data, err := io.ReadAll(stream)
	if err != nil {
		b.failed = b.store.Explain(err)
		return nil, b.failed
	}
	if len(b.pieces) == maxPieces {
		b.pieces = slices.Delete(b.pieces, 0, 1)
	}
	b.pieces = append(b.pieces, piece{offset, data})
	return data, nil
}

func (b *body) close() {
	if b.stream != nil {
		_ = b.stream.Close()
	}
}
