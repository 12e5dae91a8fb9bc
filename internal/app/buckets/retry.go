package buckets

import (
	"bytes"
	"errors"
	"fmt"
	"hash"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/base/bucket"
)

// A request is sent up to maxAttempts times. The pause between two attempts starts at up to firstPause, and doubles.
const (
	maxAttempts = 5
	firstPause  = 50 * time.Millisecond
)

// passing marks an error that stores treat as routine, and that is likely to be gone in a moment.
type passing struct{ error }

func (p passing) Unwrap() error { return p.error }

// markStatus marks the error of a response as passing, if its status says so.
func markStatus(status int, err error) error {
	overloaded := status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
	if overloaded || status >= http.StatusInternalServerError && status != http.StatusNotImplemented {
		return passing{err}
	}
	return err
}

// markNetwork marks an error as passing if a connection has broken. A timeout has already taken too long.
func markNetwork(err error) error {
	op, isOp := errors.AsType[*net.OpError](err)
	if isOp && !op.Timeout() || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return passing{err}
	}
	return err
}

func repeat(request func() error) error {
	pauses := backoff.New(firstPause, time.Second)
	for attempt := 1; ; attempt++ {
		err := request()
		if _, again := errors.AsType[passing](err); !again || attempt == maxAttempts {
			return err
		}
		time.Sleep(pauses.Next())
	}
}

// upload reads a body for its checksum, and then once for each attempt to send it.
func upload(size int64, body io.Reader, sum hash.Hash, send func(body io.Reader, sum []byte) error) error {
	if _, rereads := body.(io.Seeker); !rereads {
		data, err := io.ReadAll(io.LimitReader(body, size))
		if err != nil {
			return err
		}
		body = bytes.NewReader(data)
	}
	if n, err := io.CopyN(sum, body, size); err == io.EOF {
		return fmt.Errorf("%w: it has %d of %d bytes", bucket.ErrDamaged, n, size)
	} else if err != nil {
		return err
	}
	return repeat(func() error {
		if err := bucket.Rewind(body); err != nil {
			return err
		}
		guarded := &requestBody{r: io.LimitReader(body, size)}
		defer guarded.end()
		return send(guarded, sum.Sum(nil))
	})
}
