package api

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// A node has one logger. Clients can change its level, and the change lasts until the node restarts (KIP-412).

const rootLogger = "root"

// levelNames are Kafka's names for log levels. They map to slog levels, whose numeric values increase in steps of four.
var levelNames = []string{"TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"}

const levelTrace = slog.LevelDebug - 4

// levelName returns the name of the node's log level.
func (a *API) levelName() string {
	level := slog.LevelInfo
	if a.LogLevel != nil {
		level = a.LogLevel.Level()
	}
	return levelNames[min(max(int(level-levelTrace)/4, 0), len(levelNames)-1)]
}

// altersLoggers reports whether a request changes only loggers. Such a request is not forwarded to the controller: the
// receiving node handles it.
func altersLoggers(body kmsg.Request) bool {
	req, ok := body.(*kmsg.IncrementalAlterConfigsRequest)
	return ok && len(req.Resources) > 0 &&
		!slices.ContainsFunc(req.Resources, func(c kmsg.IncrementalAlterConfigsRequestResource) bool {
			return c.ResourceType != brokerLoggerResource
		})
}

// alterLoggers handles a request for which altersLoggers is true.
func (a *API) alterLoggers(r *request, req *kmsg.IncrementalAlterConfigsRequest) {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	allowed := r.checkConfigs(auth.AlterConfigs, brokerLoggerResource, "")
	for i := range req.Resources {
		c := &req.Resources[i]
		code, why := allowed, ""
		if code == kafka.None {
			code, why = a.alterLogger(c, req.ValidateOnly)
		}
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: c.ResourceType, ResourceName: c.ResourceName, ErrorCode: code.Code(),
			ErrorMessage: message(why)})
	}
	r.reply(resp)
}

func (a *API) alterLogger(c *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) (kafka.ErrorCode, string) {
	if c.ResourceName != fmt.Sprint(int32(a.Node)) {
		return kafka.InvalidRequest, fmt.Sprintf("unexpected broker id: this is broker %d", a.Node)
	}
	level := -1
	for _, change := range c.Configs {
		switch {
		case change.Name != rootLogger:
			return kafka.InvalidConfig, "the logger does not exist: Gregor has only the logger " + rootLogger
		case change.Op != kmsg.IncrementalAlterConfigOpSet || change.Value == nil || level >= 0:
			return kafka.InvalidRequest, "the root logger supports only the SET operation, with a single log level"
		case a.LogLevel == nil:
			return kafka.InvalidRequest, "the program that embeds this node controls its log level"
		}
		if level = slices.Index(levelNames, *change.Value); level < 0 {
			return kafka.InvalidConfig, "invalid log level: use TRACE, DEBUG, INFO, WARN, ERROR or FATAL"
		}
	}
	if level >= 0 && !validateOnly {
		a.setLogLevel(levelTrace + slog.Level(4*level))
	}
	return kafka.None, ""
}
