package serve

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

// logOptions holds a node's logging flags.
type logOptions struct {
	level, format string
	current       slog.LevelVar // the level of the logger
}

func (o *logOptions) flags(f *pflag.FlagSet) {
	f.StringVar(&o.level, "log-level", "", "log `LEVEL`: debug, info, warn or error (default info,\nwarn on a terminal)")
	f.StringVar(&o.format, "log-format", "", "log `FORMAT`: text or json (default text)")
}

// forPeople reports whether the log is meant for a human reader: it goes to a terminal and no format was specified.
func (o *logOptions) forPeople(out io.Writer) bool { return o.format == "" && command.IsTerminal(out) }

func (o *logOptions) logger(out io.Writer) (*slog.Logger, error) {
	level := slog.LevelInfo
	if o.forPeople(out) {
		level = slog.LevelWarn
	}
	if o.level != "" {
		if err := level.UnmarshalText([]byte(o.level)); err != nil {
			return nil, fmt.Errorf("invalid --log-level %q: use debug, info, warn or error", o.level)
		}
	}
	o.current.Set(level)
	options := &slog.HandlerOptions{Level: &o.current}
	switch {
	case o.forPeople(out):
		return slog.New(&terminalHandler{out: out, mu: new(sync.Mutex), level: &o.current}), nil
	case o.format == "" || o.format == "text":
		return slog.New(slog.NewTextHandler(out, options)), nil
	case o.format == "json":
		return slog.New(slog.NewJSONHandler(out, options)), nil
	}
	return nil, fmt.Errorf("invalid --log-format %q: use text or json", o.format)
}

// terminalHandler writes log lines that are easy to read: the time, the level, the message, and then the attributes.
type terminalHandler struct {
	out   io.Writer
	mu    *sync.Mutex // guards out
	level slog.Leveler
	attrs string // the formatted attributes from WithAttrs
	group string // prefix of attribute names
}

func (h *terminalHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= h.level.Level()
}

func (h *terminalHandler) Handle(_ context.Context, r slog.Record) error {
	var line strings.Builder
	fmt.Fprintf(&line, "%s %-5s %s%s", r.Time.Format("15:04:05"), r.Level, r.Message, h.attrs)
	r.Attrs(func(a slog.Attr) bool {
		line.WriteString(h.format(a))
		return true
	})
	line.WriteByte('\n')
	h.mu.Lock()
	defer h.mu.Unlock()
	_, err := io.WriteString(h.out, line.String())
	return err
}

func (h *terminalHandler) format(a slog.Attr) string {
	value := a.Value.Resolve().String()
	if strings.ContainsAny(value, ` "`) || strings.Map(command.Printable, value) != value {
		value = fmt.Sprintf("%q", value)
	}
	return fmt.Sprintf("  %s%s=%s", h.group, a.Key, value)
}

func (h *terminalHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	more := *h
	for _, a := range attrs {
		more.attrs += h.format(a)
	}
	return &more
}

func (h *terminalHandler) WithGroup(name string) slog.Handler {
	more := *h
	more.group += name + "."
	return &more
}
