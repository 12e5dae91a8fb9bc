package s3store

import (
	"bytes"
	"context"

	"github.com/minio/minio-go/v7"
)

// MinPart is the least size of a part. The last part of a file can be smaller.
const MinPart = 5 << 20

// Upload is the content of a file on its way to a store. Other programs see the file only when it is complete. Its methods
// return the client's errors, for Store.Explain, and can be called again after one.
type Upload struct {
	Buffer bytes.Buffer // data that has not been uploaded yet
	Size   int          // of the whole file so far
	Done   bool

	id    string // of the multipart upload, or ""
	parts []minio.CompletePart
}

// Write adds to the buffer.
func (u *Upload) Write(b []byte) (int, error) {
	u.Size += len(b)
	return u.Buffer.Write(b)
}

// SendPart uploads what is in the buffer. The options are for the request that creates the file.
func (u *Upload) SendPart(ctx context.Context, s *Store, name string, create minio.PutObjectOptions) error {
	if u.id == "" {
		id, err := s.Client.NewMultipartUpload(ctx, s.Bucket, name, create)
		if err != nil {
			return err
		}
		u.id = id
	}
	number, content := len(u.parts)+1, bytes.NewReader(u.Buffer.Bytes())
	part, err := s.Client.PutObjectPart(ctx, s.Bucket, name, u.id, number, content, content.Size(), minio.PutObjectPartOptions{})
	if err != nil {
		return err
	}
	u.parts = append(u.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
	u.Buffer.Reset()
	return nil
}

// Complete makes the file visible. With onlyNew, the store must refuse the file if its name is taken.
func (u *Upload) Complete(ctx context.Context, s *Store, name string, create minio.PutObjectOptions, onlyNew bool) error {
	if u.id == "" {
		content := bytes.NewReader(u.Buffer.Bytes())
		_, err := s.Client.PutObject(ctx, s.Bucket, name, content, content.Size(), "", "", withCondition(create, onlyNew))
		u.Done = err == nil
		return err
	}
	if u.Buffer.Len() > 0 {
		if err := u.SendPart(ctx, s, name, create); err != nil {
			return err
		}
	}
	_, err := s.Client.CompleteMultipartUpload(ctx, s.Bucket, name, u.id, u.parts, withCondition(minio.PutObjectOptions{}, onlyNew))
	if minio.ToErrorResponse(err).Code == "NoSuchUpload" { // perhaps the response to an earlier request was lost
		info, statErr := s.Client.StatObject(ctx, s.Bucket, name, minio.StatObjectOptions{})
		if statErr == nil && info.Size == int64(u.Size) {
			err = nil
		}
	}
	u.Done = err == nil
	return err
}

func withCondition(options minio.PutObjectOptions, onlyNew bool) minio.PutObjectOptions {
	if onlyNew {
		options.SetMatchETagExcept("*")
	}
	return options
}

// Discard deletes the uploaded parts of an incomplete file.
func (u *Upload) Discard(ctx context.Context, s *Store, name string) error {
	if u.id == "" || u.Done {
		return nil
	}
	return s.Client.AbortMultipartUpload(ctx, s.Bucket, name, u.id)
}
