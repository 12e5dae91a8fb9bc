package pgwire

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// session is one connection. Unless a field says otherwise, only the goroutine of serve uses it.
type session struct {
	Client
	server   *Server
	lifetime context.Context
	in       *pgproto3.Backend
	out      *bufio.Writer
	broken   error  // of a write
	message  []byte // the last one that was sent
	cells    cells
	codec    *pgvalue.Codec

	initial, settings settings          // RESET returns to the first
	reported          map[string]string // the settings that the client knows
	declared          *plan.Script      // has the declarations of CREATE TEMPORARY TABLE
	declaredBytes     int64
	transaction       *transaction // nil between two
	statements        map[string]*statement
	portals           map[string]*portal
	skipsToSync       bool // after an error in the extended protocol

	mu       sync.Mutex              // guards the rest
	stop     context.CancelCauseFunc // ends the work for the last message; may be nil
	warnings []*pgproto3.NoticeResponse
}

func newSession(server *Server, conn net.Conn, client Client) *session {
	const bufferBytes = 16 << 10
	s := &session{Client: client, server: server, in: pgproto3.NewBackend(conn, io.Discard), codec: pgvalue.NewCodec(),
		out: bufio.NewWriterSize(impatient{conn}, bufferBytes), reported: map[string]string{}, declared: plan.NewScript(),
		statements: map[string]*statement{}, portals: map[string]*portal{}}
	s.in.SetMaxBodyLen(maxMessageBytes)
	return s
}

// impatient gives up on a client that takes no more bytes.
type impatient struct{ net.Conn }

func (c impatient) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(maxQueryTime)) // a closed connection also fails the write
	return c.Conn.Write(b)
}

func (s *session) serve(ctx context.Context) {
	s.lifetime = ctx
	defer s.release()
	go s.awaitCancels(ctx)
	err := s.greet()
	for err == nil && s.broken == nil {
		err = s.serveMessage()
	}
	if err != nil && !hasClientGone(err) {
		s.send(responseTo(err, "FATAL"))
		s.flush()
	}
}

func (s *session) greet() error {
	s.send(&pgproto3.AuthenticationOk{})
	if err := s.takeStartupSettings(); err != nil {
		return err
	}
	s.send(&pgproto3.BackendKeyData{ProcessID: s.ProcessID, SecretKey: s.SecretKey})
	s.ready()
	return nil
}

func (s *session) release() {
	s.closePortals(func(*portal) bool { return true })
	s.forgetStatements()
	s.forgetDeclarations()
}

func (s *session) awaitCancels(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.Cancels:
		}
		s.mu.Lock()
		if s.stop != nil {
			s.stop(errCanceled)
		}
		s.mu.Unlock()
	}
}

// limited runs work that the client can cancel, and that has a limit of time.
func (s *session) limited(work func(ctx context.Context) error) error {
	limit, cause := maxQueryTime, errTooLong
	if own := s.settings.timeout(); own > 0 && own < limit {
		limit, cause = own, errTimeout
	}
	ctx, stop := context.WithCancelCause(s.lifetime)
	defer stop(nil)
	defer time.AfterFunc(limit, func() { stop(cause) }).Stop()
	s.mu.Lock()
	s.stop = stop
	s.mu.Unlock()
	err := work(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// serveMessage returns the errors that end the session.
func (s *session) serveMessage() (err error) {
	defer tables.Survive(&err)
	message, err := s.in.Receive()
	if err != nil {
		return receiveError(err)
	}
	switch message.(type) {
	case *pgproto3.Terminate:
		return io.EOF
	case *pgproto3.Sync:
		s.skipsToSync = false
		s.ready()
		return nil
	}
	if s.skipsToSync {
		return nil
	}
	switch m := message.(type) {
	case *pgproto3.Query:
		s.fail(s.query(m.String))
		s.ready()
	case *pgproto3.FunctionCall:
		s.fail(failf(syntax.FeatureNotSupported, "calls of functions by their OIDs are not supported"))
		s.ready()
	case *pgproto3.Flush:
		s.flush()
	case *pgproto3.CopyData, *pgproto3.CopyDone, *pgproto3.CopyFail: // the client has not yet seen that its COPY has failed
	case *pgproto3.PasswordMessage:
		return failf(syntax.ProtocolViolation, "the client has sent a password after its login")
	default:
		if err := s.extended(message); err != nil {
			s.fail(err)
			s.flush()
			s.skipsToSync = true
		}
	}
	return nil
}

func hasClientGone(err error) bool {
	_, isOfNetwork := errors.AsType[net.Error](err)
	return isOfNetwork || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

func receiveError(err error) error {
	if tooLarge, isTooLarge := errors.AsType[*pgproto3.ExceededMaxBodyLenErr](err); isTooLarge {
		return failf(syntax.ProgramLimitExceeded, "a message has %d bytes, and may have %d", tooLarge.ActualBodyLen, maxMessageBytes).
			Try("put long lists into a topic, and join it")
	} else if hasClientGone(err) {
		return err
	}
	return failf(syntax.ProtocolViolation, "invalid message: %v", err)
}

// fail tells the client an error, if there is one, which also fails the transaction.
func (s *session) fail(err error) {
	if err == nil {
		return
	}
	s.sendWarnings()
	s.send(responseTo(err, "ERROR"))
	s.abort()
}

// ready ends the transaction, unless it is a block, and waits for the next query.
func (s *session) ready() {
	status := byte('I')
	switch t := s.transaction; {
	case t == nil:
	case !t.isBlock:
		s.endTransaction(true)
	case t.hasFailed:
		status = 'E'
	default:
		status = 'T'
	}
	s.sendWarnings()
	s.reportSettings()
	s.send(&pgproto3.ReadyForQuery{TxStatus: status})
	s.flush()
}

func (s *session) send(message pgproto3.BackendMessage) {
	if s.broken == nil {
		s.message, s.broken = message.Encode(s.message[:0])
	}
	if s.broken == nil {
		_, s.broken = s.out.Write(s.message)
	}
	if cap(s.message) > maxBatchBytes {
		s.message, s.cells = nil, cells{}
	}
}

func (s *session) flush() {
	if s.broken == nil {
		s.broken = s.out.Flush()
	}
}

// notify queues a warning or a notice. Any goroutine may call it.
func (s *session) notify(severity, code, text string) {
	const maxWarnings = 100
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.warnings) < maxWarnings {
		s.warnings = append(s.warnings, &pgproto3.NoticeResponse{Severity: severity, SeverityUnlocalized: severity, Code: code,
			Message: printable(text)})
	}
}

func (s *session) sendWarnings() {
	s.mu.Lock()
	all := s.warnings
	s.warnings = nil
	s.mu.Unlock()
	least := s.settings.get("client_min_messages")
	for _, warning := range all {
		if least != "error" && (least != "warning" || warning.Severity == "WARNING") {
			s.send(warning)
		}
	}
}

// printable removes what would end a text of the protocol early, or stop a client's decoder.
func printable(text string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", "\ufffd"), "\ufffd")
}
