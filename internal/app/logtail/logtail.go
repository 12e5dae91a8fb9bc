// Package logtail keeps a node's most recent log lines in memory, for "gregor support". Users send that file to other
// people, so the lines lack what may hold records or secrets: the messages of connectors, and all of a URL but its host.
package logtail

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
)

const (
	maxBytes = 512 << 10 // of each buffer
	maxLine  = 8 << 10
)

// Tail holds recent lines. Debug lines have a buffer of their own, so that they do not displace the warnings.
type Tail struct{ main, debug buffer }

// Wrap returns a logger that writes to both next, which may be nil, and the tail. The tail gets the info level even if
// next does not.
func (t *Tail) Wrap(next *slog.Logger) *slog.Logger {
	h := handler{next: slog.DiscardHandler, main: slog.NewTextHandler(&t.main, nil), debug: slog.NewTextHandler(&t.debug, nil)}
	if next != nil {
		h.next = next.Handler()
	}
	return slog.New(h)
}

// ForConnectors returns a logger for messages that may quote records. Of its warnings and errors, a tail keeps only the time,
// the level, and the connector and its task.
func ForConnectors(logger *slog.Logger) *slog.Logger {
	h, ok := logger.Handler().(handler)
	if !ok {
		return logger
	}
	h.private = true
	return slog.New(h)
}

// Print writes the lines, oldest first, followed by the debug lines.
func (t *Tail) Print(w io.Writer) error {
	text := t.main.text("lines") + t.debug.text("debug lines")
	_, err := io.WriteString(w, webURL.ReplaceAllString(text, "$1$2"))
	return err
}

// webURL captures the scheme and the host of a URL. A webhook has its secret in the path.
var webURL = regexp.MustCompile(`(https?://)(?:[^\s"/]*@)?([^\s"\\/?#]*)[^\s"\\]*`)

// buffer keeps the last lines that are written to it. Each write is one line.
type buffer struct {
	mu            sync.Mutex
	lines         []string
	size, dropped int
}

func (b *buffer) Write(p []byte) (int, error) {
	line := string(p[:min(len(p), maxLine)])
	if len(p) > maxLine {
		line = strings.ToValidUTF8(line, "") + "…\n"
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, line)
	b.size += len(line)
	for b.size > maxBytes {
		b.size -= len(b.lines[0])
		b.lines[0] = ""
		b.lines = b.lines[1:]
		b.dropped++
	}
	return len(p), nil
}

func (b *buffer) text(what string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	heading := fmt.Sprintf("# the last %d of %d %s since the node started\n", len(b.lines), len(b.lines)+b.dropped, what)
	return heading + strings.Join(b.lines, "")
}

type handler struct {
	next, main, debug slog.Handler
	private           bool // see ForConnectors
}

func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo && !h.private || h.next.Enabled(ctx, level)
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	h.keep(ctx, r)
	onlyForTail := r.Level >= slog.LevelInfo && !h.next.Enabled(ctx, r.Level)
	if onlyForTail {
		return nil
	}
	return h.next.Handle(ctx, r)
}

// keep writes a record to a buffer, which cannot fail.
func (h handler) keep(ctx context.Context, r slog.Record) {
	switch {
	case h.private && r.Level < slog.LevelWarn:
	case h.private:
		short := slog.NewRecord(r.Time, r.Level, "a message of the connectors is only in the node's own log", 0)
		short.AddAttrs(withoutContent(slices.Collect(r.Attrs))...)
		_ = h.main.Handle(ctx, short)
	case r.Level < slog.LevelInfo:
		_ = h.debug.Handle(ctx, r)
	default:
		_ = h.main.Handle(ctx, r)
	}
}

func withoutContent(attrs []slog.Attr) []slog.Attr {
	return slices.DeleteFunc(slices.Clone(attrs), func(a slog.Attr) bool { return a.Key != "connector" && a.Key != "task" })
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.next = h.next.WithAttrs(slices.Clone(attrs))
	if h.private {
		attrs = withoutContent(attrs)
	}
	h.main, h.debug = h.main.WithAttrs(attrs), h.debug.WithAttrs(attrs)
	return h
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.next.WithGroup(name), h.main.WithGroup(name), h.debug.WithGroup(name), h.private}
}
