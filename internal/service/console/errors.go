package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

func (e *Error) Error() string { return e.Message }

// WriteError sends an error.
func WriteError(w http.ResponseWriter, e *Error) {
	protect(w.Header())
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(e.Status)
	_ = json.NewEncoder(w).Encode(e)
}

var (
	errBusy = &Error{Status: http.StatusTooManyRequests, Code: "busy",
		Message: "too many requests of this kind are running",
		Hint:    "close a search or a live view, or try again later"}
	errStopping = &Error{Status: http.StatusServiceUnavailable, Code: "stopping", Message: "this node is stopping",
		Hint: "use another node, or try again later"}
	errLoggedOut = &Error{Status: http.StatusUnauthorized, Code: "login_required", Message: "your login has ended",
		Hint: "log in again"}
)

// maxMessage limits the length of a message, which may quote the request.
const maxMessage = 1000

func invalid(field, format string, args ...any) *Error {
	return &Error{Status: http.StatusBadRequest, Code: "invalid", Field: diagnose.Clip(field, 100),
		Message: diagnose.Clip(fmt.Sprintf(format, args...), maxMessage)}
}

func conflict(code, hint, format string, args ...any) *Error {
	return &Error{Status: http.StatusConflict, Code: code, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// unsupported returns the error for something that only a Gregor node offers.
func unsupported(what string) *Error {
	return &Error{Status: http.StatusNotImplemented, Code: "unsupported",
		Message: what + " needs a console that runs in a node of Gregor"}
}

// nearest returns the most similar name, or "". The comparison is expensive, so nearest also returns "" if the name or
// the list is very long.
func nearest(name string, known []string) string {
	if len(name) > 100 || len(known) > 10_000 {
		return ""
	}
	return config.Nearest(name, known)
}

// kafkaErrors lists the Kafka errors that have their own error code in the API.
var kafkaErrors = map[*kerr.Error]Error{
	kerr.TopicAlreadyExists: {Status: http.StatusConflict, Code: "topic_exists", Field: "name",
		Hint: "choose another name"},
	kerr.InvalidTopicException:              {Status: http.StatusBadRequest, Code: "invalid", Field: "name"},
	kerr.InvalidPartitions:                  {Status: http.StatusBadRequest, Code: "invalid", Field: "partitions"},
	kerr.InvalidReplicationFactor:           {Status: http.StatusBadRequest, Code: "invalid", Field: "replicas"},
	kerr.InvalidConfig:                      {Status: http.StatusBadRequest, Code: "invalid", Field: "config"},
	kerr.UnknownTopicOrPartition:            {Status: http.StatusNotFound, Code: "not_found"},
	kerr.MessageTooLarge:                    {Status: http.StatusRequestEntityTooLarge, Code: "too_large", Field: "value"},
	kerr.TopicAuthorizationFailed:           {Status: http.StatusForbidden, Code: "forbidden"},
	kerr.GroupAuthorizationFailed:           {Status: http.StatusForbidden, Code: "forbidden"},
	kerr.ClusterAuthorizationFailed:         {Status: http.StatusForbidden, Code: "forbidden"},
	kerr.TransactionalIDAuthorizationFailed: {Status: http.StatusForbidden, Code: "forbidden"},
	kerr.SecurityDisabled:                   {Status: http.StatusConflict, Code: "no_authorizer"},
}

func (c *call) explain(err error) *Error {
	if c.closing.Err() != nil {
		return errStopping
	}
	return explain(err)
}

// explain converts an error to the form that is sent to the client.
func explain(err error) *Error {
	var own *Error
	var missing *admin.NotFoundError
	var inUse *admin.InUseError
	var filter *browse.FilterError
	var large *http.MaxBytesError
	var refused *kerr.Error
	e := Error{Status: http.StatusBadGateway, Code: "failed"}
	switch {
	case errors.As(err, &own):
		return own
	case errors.Is(err, monitor.ErrClosed):
		return errStopping
	case errors.As(err, &missing):
		e = Error{Status: http.StatusNotFound, Code: "not_found", Nearest: nearest(missing.Name, missing.Known)}
	case errors.As(err, new(follow.Event)):
		e = Error{Status: http.StatusGone, Code: "gap", Hint: "read the topic again"}
	case errors.As(err, new(*browse.MaskedLetterError)):
		e = Error{Status: http.StatusConflict, Code: "masked"}
	case errors.As(err, &inUse):
		e = Error{Status: http.StatusConflict, Code: "group_in_use"}
	case errors.As(err, &filter):
		return &Error{Status: http.StatusBadRequest, Code: "invalid_filter", Field: "q", Message: filter.Message,
			Position: filter.Position, Hint: "to search for it as text, put it in double quotes"}
	case errors.As(err, &large):
		return &Error{Status: http.StatusRequestEntityTooLarge, Code: "too_large", Message: "the request is too large"}
	case errors.Is(err, context.DeadlineExceeded):
		return &Error{Status: http.StatusGatewayTimeout, Code: "timeout", Message: "the cluster did not answer in time",
			Hint: "see whether nodes are down, and try again"}
	case errors.As(err, &refused):
		if known, ok := kafkaErrors[refused]; ok {
			e = known
		} else if refused.Retriable {
			e = Error{Status: http.StatusServiceUnavailable, Code: "unavailable", Hint: "try again"}
		} else if refused != kerr.UnknownServerError {
			e = Error{Status: http.StatusBadRequest, Code: "refused"}
		}
		e.Kafka = refused.Message
	}
	e.Message = diagnose.Clip(strings.TrimSuffix(admin.Explain(err, "").Error(), " ("+e.Kafka+")"), maxMessage)
	return &e
}

// may reports whether the user may perform an operation, without recording a denial.
func (c *call) may(o auth.Operation, resource auth.ResourceType, name string) bool {
	return c.Host == nil || c.Host.May(c.Client, o, resource, name, true)
}

// need returns an error that names the missing right, unless the user may perform the operation.
func (c *call) need(o auth.Operation, resource auth.ResourceType, name string) error {
	if c.Host == nil || c.Host.May(c.Client, o, resource, name, false) {
		return nil
	}
	right := admin.Right{Operation: o, Resource: resource, Name: diagnose.Clip(name, 300)}
	if reason := c.Host.GroupDenial(c.Client, o, resource, name); reason != "" { // no grant would help
		return &Error{Status: http.StatusForbidden, Code: "forbidden", Message: "you may not " + rightText(right) + ": " + reason,
			Hint: "ask an administrator about your groups"}
	}
	return &Error{Status: http.StatusForbidden, Code: "forbidden", Message: "you may not " + rightText(right),
		Hint: "ask an administrator to allow it", Command: grantCommand("allow", grantOf(c.Principal.String(), right))}
}

func (c *call) needCluster(o auth.Operation) error { return c.need(o, auth.Cluster, auth.ClusterName) }

// operations returns the names of the given operations that the user may perform on a resource. If the console is
// read-only, it leaves out operations that change anything.
func (c *call) operations(resource auth.ResourceType, name string, all ...auth.Operation) []string {
	names := []string{}
	for _, o := range all {
		reads := o == auth.Describe || o == auth.DescribeConfigs || o == auth.Read && resource == auth.Topic
		if c.may(o, resource, name) && (reads || !c.ReadOnly) {
			names = append(names, strings.Replace(strings.ToLower(o.String()), "configs", "_configs", 1))
		}
	}
	return names
}
