package command

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// ExitError ends the command with the given status. Err may be nil if there is nothing left to print.
type ExitError struct {
	Status int
	Err    error
}

func (e ExitError) Error() string { return fmt.Sprint("exit status ", e.Status) }

// UsageError is an error in the command line itself.
type UsageError struct{ Err error }

func (e UsageError) Error() string { return e.Err.Error() }

func (e UsageError) Unwrap() error { return e.Err }

// WrongUsage formats a UsageError.
func WrongUsage(format string, args ...any) error {
	return UsageError{Err: fmt.Errorf(format, args...)}
}

// outputError is an error from writing to standard output. Commands do not report it if the reader of a pipe has
// exited, as in "| head -1".
type outputError struct{ error }

func (e outputError) Unwrap() error { return e.error }

// AsOutputError marks an error as the result of a write to standard output. It returns nil for nil.
func AsOutputError(err error) error {
	if err == nil {
		return nil
	}
	return outputError{err}
}

// IsReaderGone reports whether the reader of standard output has exited.
func IsReaderGone(err error) bool {
	var failed outputError
	return errors.As(err, &failed) && errors.Is(failed, syscall.EPIPE)
}

// ErrInterrupted ends a command after Ctrl-C.
var ErrInterrupted = errors.New("interrupted")

// IsRefused reports whether nothing listens at an address.
func IsRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
func isClosed(err error) bool  { return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) }

func isTimeout(err error) bool {
	var timeout interface{ Timeout() bool }
	return errors.As(err, &timeout) && timeout.Timeout()
}

// certificateProblem explains why a broker's certificate was rejected. It returns "" for other errors.
func certificateProblem(err error) string {
	var refused *tls.CertificateVerificationError
	var unknown x509.UnknownAuthorityError
	switch {
	case errors.As(err, &unknown):
		return "the broker's certificate is signed by an unknown CA; trust it with \"gregor context create --ca FILE\""
	case errors.As(err, &refused):
		return "the broker's certificate was rejected: " + strings.TrimPrefix(refused.Err.Error(), "x509: ")
	}
	return ""
}

// Explain replaces client library errors with clearer ones. If a topic or group does not exist, it suggests one with a
// similar name.
func (c *Connection) Explain(err error) error {
	var dial *net.OpError
	var missing *admin.NotFoundError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &missing):
		return NotFound(missing, "")
	case certificateProblem(err) != "":
		return errors.New(certificateProblem(err))
	case errors.As(err, &dial) && dial.Op == "dial" && dial.Addr != nil && !strings.Contains(c.Address, dial.Addr.String()):
		return fmt.Errorf("cannot connect to the broker at %s: %w; see \"gregor status\"", dial.Addr, dial.Err)
	case errors.As(err, &dial) && dial.Op == "dial":
		return c.unreachable(err)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no answer from %s within %v", c.Address, c.Timeout)
	case errors.Is(err, context.Canceled):
		return ErrInterrupted
	}
	return err
}

// NotFound returns the error for a missing topic, group or key. It suggests the name that the user probably meant or,
// failing that, appends hint. The result does not wrap e, because connection.explain would then find e in it and
// replace the message, dropping the hint.
func NotFound(e *admin.NotFoundError, hint string) error {
	if near := config.Nearest(e.Name, e.Known); near != "" {
		return fmt.Errorf("%v: did you mean %q?", e, near)
	}
	switch {
	case hint != "":
	case e.Kind == "topic" && auth.OwnedTopic(e.Name) != nil:
		hint = "Gregor creates it to hold " + auth.OwnedTopic(e.Name).Holds
	case e.Kind == "topic":
		hint = `create it with "gregor topic create ` + e.Name + `"`
	case e.Kind == "group":
		hint = `see "gregor group list"`
	default:
		return errors.New(e.Error())
	}
	return fmt.Errorf("%v; %s", e, hint)
}
