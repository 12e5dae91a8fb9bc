package iceberg

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/s3store"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

// discardTimeout limits the wait for a store to delete an incomplete upload.
const discardTimeout = 5 * time.Second

var errShort = errors.New("the file is shorter than its table says")

// call repeats a request until it succeeds, or fails for good. It renews keys that are old, and once if they are refused.
func (b *buckets) call(ctx context.Context, call Call, do func(s *s3store.Store, name string) error) error {
	store, _, err := b.storeFor(call.Path)
	if err != nil {
		return err
	}
	refusals := 0 // in a row
	what := fmt.Sprintf("the store at %s to %s %s", store.Client.EndpointURL().Host, call.Kind, call.Path)
	err = b.persist(ctx, what, func() error {
		if err := b.refresh(ctx, call.Path, refusals > 0); err != nil {
			return err
		}
		store, name, err := b.storeFor(call.Path)
		if err != nil {
			return err
		}
		err = b.observe(call, func() error { return do(store, name) })
		response := minio.ToErrorResponse(err)
		isRefused := response.StatusCode == http.StatusForbidden || response.StatusCode == http.StatusUnauthorized ||
			strings.Contains(response.Code, "Token")
		if !isRefused {
			refusals = 0
		} else if refusals++; refusals == 1 {
			return &connect.RetryError{Err: err}
		}
		if g := b.grantFor(call.Path); isRefused && g.Config["s3.access-key-id"] == "" && g.Config.Bool("s3.remote-signing-enabled") {
			return fmt.Errorf("%w; the catalog vends no keys, and offers remote signing, which Gregor does not support; set %s",
				err, keyOptions)
		}
		return explain(store, err)
	})
	if err != nil {
		return fmt.Errorf("%s %s: %w", call.Kind, call.Path, err)
	}
	return nil
}

// refresh renews the keys for a path if they are about to expire, or were refused.
func (b *buckets) refresh(ctx context.Context, path string, refused bool) error {
	g := b.grantFor(path)
	isOld := !g.renewAt.IsZero() && time.Now().After(g.renewAt)
	if g.isVended && (isOld || refused) {
		return b.renew(ctx)
	}
	if refused {
		b.mu.Lock()
		defer b.mu.Unlock()
		clear(b.stores) // a new store looks for keys again
	}
	return nil
}

func explain(store *s3store.Store, err error) error {
	response := minio.ToErrorResponse(err)
	switch {
	case err == nil || errors.Is(err, errTooLarge) || errors.Is(err, errShort):
		return err
	case s3store.IsBareNotFound(err):
		return store.Explain(err)
	case response.Code == "NoSuchKey":
		return fs.ErrNotExist
	case response.Code == "NoSuchBucket": // the catalog names it, so it is no typing mistake
		return &connect.RetryError{Err: store.Explain(err)}
	case response.StatusCode == 0:
		return transient.Network(err)
	}
	return store.Explain(err)
}

func (b *buckets) readFile(ctx context.Context, path string) (content []byte, err error) {
	err = b.call(ctx, Call{Kind: "read", Path: path}, func(s *s3store.Store, name string) error {
		body, _, _, err := s.Client.GetObject(ctx, s.Bucket, name, minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		defer body.Close()
		content, err = readMetadata(body)
		return err
	})
	return content, err
}

func (b *buckets) readAt(ctx context.Context, path string, p []byte, offset int64) error {
	var options minio.GetObjectOptions
	if err := options.SetRange(offset, offset+int64(len(p))-1); err != nil {
		return err
	}
	return b.call(ctx, Call{Kind: "read", Path: path, Bytes: int64(len(p))}, func(s *s3store.Store, name string) error {
		body, info, _, err := s.Client.GetObject(ctx, s.Bucket, name, options)
		if err != nil {
			return err
		}
		defer body.Close()
		if info.Size >= 0 && info.Size < int64(len(p)) {
			return errShort
		}
		_, err = io.ReadFull(body, p)
		return err
	})
}

func (b *buckets) remove(ctx context.Context, path string) error {
	err := b.call(ctx, Call{Kind: "delete", Path: path}, func(s *s3store.Store, name string) error {
		return s.Client.RemoveObject(ctx, s.Bucket, name, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
