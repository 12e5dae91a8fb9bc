// Package transient tells connectors which failures of a network service can pass, and how long to wait for that.
package transient

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// Is reports whether an error is a *connect.RetryError.
func Is(err error) bool {
	var retry *connect.RetryError
	return errors.As(err, &retry)
}

// Network returns the error of a connection as a *connect.RetryError, unless the user has to correct the address or the
// certificates.
func Network(err error) error {
	var untrusted *tls.CertificateVerificationError
	var plain tls.RecordHeaderError
	if errors.As(err, &untrusted) || errors.As(err, &plain) || errors.Is(err, http.ErrSchemeMismatch) {
		return err
	}
	return &connect.RetryError{Err: err}
}

// Status reports whether an HTTP request can succeed later, after a response with the given status.
func Status(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusMisdirectedRequest, http.StatusLocked, http.StatusTooEarly, http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported, http.StatusNetworkAuthenticationRequired:
		return false
	}
	return status >= 500
}

// longestPause caps the delay that a server can request with Retry-After.
const longestPause = 30 * time.Second

// Wait waits as long as the Retry-After header of a response says, up to 30 seconds, or until the context is done.
func Wait(ctx context.Context, header http.Header) {
	select {
	case <-ctx.Done():
	case <-time.After(pause(header, time.Now())):
	}
}

// pause returns the delay in a Retry-After header, which is a number of seconds or a date (RFC 9110).
func pause(header http.Header, now time.Time) time.Duration {
	text := header.Get("Retry-After")
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds > 0 {
		return time.Duration(min(seconds, longestPause.Seconds()) * float64(time.Second))
	}
	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	if sent, err := http.ParseTime(header.Get("Date")); err == nil { // the server's clock can differ
		now = sent
	}
	return min(max(until.Sub(now), 0), longestPause)
}
