package worker

import (
	"context"
	"log/slog"
	"slices"

	"github.com/gregorhq/gregor/internal/connect/child"
)

// logEntry is a line of a child's log on its way to the worker's.
type logEntry struct {
	Level      int
	Message    string
	Attributes []logAttribute
}

// logAttribute has either a number or a text.
type logAttribute struct {
	Key    string
	Text   string `json:",omitempty"`
	Number *int64 `json:",omitempty"`
}

func (e logEntry) log(ctx context.Context, logger *slog.Logger) {
	attributes := make([]slog.Attr, len(e.Attributes))
	for i, a := range e.Attributes {
		if attributes[i] = slog.String(a.Key, a.Text); a.Number != nil {
			attributes[i] = slog.Int64(a.Key, *a.Number)
		}
	}
	logger.LogAttrs(ctx, slog.Level(e.Level), e.Message, attributes...)
}

// logSender is the log handler of a child.
type logSender struct {
	to         *child.Lines
	level      slog.Leveler
	prefix     string // the names of the open groups
	attributes []logAttribute
}

func (s logSender) Enabled(_ context.Context, level slog.Level) bool { return level >= s.level.Level() }

func (s logSender) Handle(_ context.Context, r slog.Record) error {
	s.attributes = slices.Clip(s.attributes)
	r.Attrs(func(a slog.Attr) bool {
		s.add(a)
		return true
	})
	return s.to.Send(logEntry{int(r.Level), r.Message, s.attributes})
}

func (s logSender) WithAttrs(attributes []slog.Attr) slog.Handler {
	s.attributes = slices.Clip(s.attributes)
	for _, a := range attributes {
		s.add(a)
	}
	return s
}

func (s logSender) WithGroup(name string) slog.Handler {
	s.prefix += name + "."
	return s
}

func (s *logSender) add(a slog.Attr) {
	sent := logAttribute{Key: s.prefix + a.Key}
	if value := a.Value.Resolve(); value.Kind() == slog.KindInt64 {
		sent.Number = new(value.Int64())
	} else {
		text := value.String()
		sent.Text = text[:min(len(text), maxText)]
	}
	s.attributes = append(s.attributes, sent)
}
