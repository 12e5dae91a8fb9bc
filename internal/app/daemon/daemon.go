// Package daemon runs a node with its HTTP port as a process: it handles signals, tunes the Go runtime and reports to
// systemd. If the node fails, Run returns an error that tells the operator what to do.
package daemon

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/app/buckets"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/archive"
)

// Daemon is a running node with its HTTP port. Close stops both.
type Daemon struct {
	*host.Host
	Web *web.Server

	bucketWork *atomic.Int64
}

// Start is like host.Start, but attaches the HTTP port.
func Start(ctx context.Context, c host.Config, w web.Config) (*Daemon, error) {
	return start(ctx, c, w, func() {})
}

// start calls freePort before it opens the HTTP port.
func start(ctx context.Context, c host.Config, w web.Config, freePort func()) (*Daemon, error) {
	s, err := web.New(w, c.Static)
	if err != nil {
		return nil, err
	}
	if c.Bucket, err = openBucket(c.Static["bucket.url"], c.Static["bucket.key.file"]); err != nil {
		return nil, err
	}
	bucketWork := new(atomic.Int64)
	if c.Bucket != nil {
		c.Bucket.Run = counting(c.Bucket.Run, bucketWork)
	}
	c.Logger = s.Log.Wrap(c.Logger)
	c.AttachedAddresses = []string{w.Address, w.Postgres}
	c.Attach = func(h *host.Host) (host.Hooks, error) {
		freePort()
		return s.Attach(h)
	}
	h, err := host.Start(ctx, c)
	if err != nil {
		return nil, err
	}
	return &Daemon{h, s, bucketWork}, nil
}

func openBucket(url, keyFile string) (*archive.Bucket, error) {
	key, err := buckets.ReadKey(keyFile)
	if url == "" && key != nil {
		err = errors.New("--bucket-key needs --bucket")
	}
	if url == "" || err != nil {
		return nil, err
	}
	store, err := buckets.Open(url)
	return &archive.Bucket{URL: url, Run: bucket.Background(store), Key: key}, err
}
