package worker

import (
	"context"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// rootLogger is the name of a worker's only logger. It covers the worker, its connectors and their plugins.
const rootLogger = "root"

// loggerKey is the key of the record that tells all workers to change their log level.
const loggerKey = "logger-cluster-" + rootLogger

// namedLevel is a log level with the name that Kafka Connect uses for it.
type namedLevel struct {
	name  string
	level slog.Level
}

// levels are the log levels, from the most verbose to the least.
var levels = []namedLevel{
	{"TRACE", slog.LevelDebug - 4}, {"DEBUG", slog.LevelDebug}, {"INFO", slog.LevelInfo}, {"WARN", slog.LevelWarn},
	{"ERROR", slog.LevelError}, {"FATAL", slog.LevelError + 4}, {"OFF", math.MaxInt},
}

// levelChange is a log level that was set through the REST API.
type levelChange struct {
	namedLevel
	at time.Time
}

// logLevel is a worker's log level. Until it is set, the handler from Options.Logger decides what is logged.
type logLevel struct{ atomic.Pointer[levelChange] }

// set changes the level. It returns false if there is no level with this name.
func (l *logLevel) set(name string) bool {
	level, found := findLevel(name)
	if found {
		l.Store(&levelChange{level, time.Now()})
	}
	return found
}

func findLevel(name string) (namedLevel, bool) {
	i := slices.IndexFunc(levels, func(l namedLevel) bool { return strings.EqualFold(l.name, name) })
	if i < 0 {
		return namedLevel{}, false
	}
	return levels[i], true
}

// levelHandler is a handler whose level can be overridden.
type levelHandler struct {
	slog.Handler
	level *logLevel
}

func (h levelHandler) Enabled(ctx context.Context, level slog.Level) bool {
	if changed := h.level.Load(); changed != nil {
		return level >= changed.level
	}
	return h.Handler.Enabled(ctx, level)
}

func (h levelHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return levelHandler{h.Handler.WithAttrs(attrs), h.level}
}

func (h levelHandler) WithGroup(name string) slog.Handler {
	return levelHandler{h.Handler.WithGroup(name), h.level}
}

// loggerInfo describes a logger in the REST API.
type loggerInfo struct {
	Level        string `json:"level"`
	LastModified *int64 `json:"last_modified"` // Unix milliseconds; nil if the level has never been changed
}

func (a *api) loggerInfo(ctx context.Context) loggerInfo {
	if changed := a.state.level.Load(); changed != nil {
		at := changed.at.UnixMilli()
		return loggerInfo{changed.name, &at}
	}
	for _, l := range levels[:len(levels)-1] {
		if a.logger.Enabled(ctx, l.level) {
			return loggerInfo{Level: l.name}
		}
	}
	return loggerInfo{Level: "OFF"}
}

func (a *api) getLoggers(r *http.Request) (answer, error) {
	return ok(map[string]loggerInfo{rootLogger: a.loggerInfo(r.Context())})
}

func (a *api) getLogger(r *http.Request) (answer, error) {
	if name := r.PathValue("name"); name != rootLogger {
		return answer{}, httpapi.Errorf(http.StatusNotFound, "Logger %s not found.", name)
	}
	return ok(a.loggerInfo(r.Context()))
}

// putLogger sets the log level of this worker, or of all running workers with scope=cluster.
func (a *api) putLogger(r *http.Request) (answer, error) {
	var body map[string]string
	if err := decodeBody(r, &body); err != nil {
		return answer{}, err
	}
	level, found := findLevel(body["level"])
	switch name := r.PathValue("name"); {
	case body["level"] == "":
		return answer{}, httpapi.Errorf(http.StatusBadRequest, "Desired 'level' parameter was not specified in request.")
	case !found:
		return answer{}, httpapi.Errorf(http.StatusNotFound, "invalid log level '%s'.", body["level"])
	case name != rootLogger:
		return answer{}, httpapi.Errorf(http.StatusNotFound, "Logger %s not found. The only logger is %s.", name, rootLogger)
	case r.URL.Query().Get("scope") == "cluster":
		return answer{status: http.StatusNoContent}, a.configs.write(r.Context(), func() ([]*kgo.Record, error) {
			return records(loggerKey, map[string]string{"level": level.name})
		})
	}
	a.state.level.set(level.name)
	return ok([]string{rootLogger})
}
