package console

// A continuous query is a connector, so the engine manages it through the REST API for connectors, as the user.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// maxQueryChangeTime covers the start of a cluster's first worker, and the tasks that a reset waits for.
const maxQueryChangeTime = time.Minute

func (c *call) changeQuery(change *QueryChange) (changed QueryChanged, err error) {
	if err := cmp.Or(c.needConnectors(), c.needCluster(auth.Alter), checkQueryText(change.SQL)); err != nil {
		return changed, err
	} else if err := c.admitQuery(queryPatience); err != nil { // binding samples the inputs
		return changed, err
	}
	v, err := c.viewer()
	if err != nil {
		return changed, err
	}
	ctx, cancel := context.WithTimeout(c.ctx, maxQueryChangeTime)
	defer cancel()
	defer recoverQuery(&err)
	changed, err = c.SQL.Change(ctx, v, *change, c.dryRun)
	if mistake, ok := errors.AsType[*Mistake](err); ok {
		err = mistake.in(change.SQL)
	} else if refusal, ok := errors.AsType[*Error](err); ok {
		err = refusal
	}
	if len(changed.Applied) == 0 {
		return changed, err
	}
	if err != nil {
		failure := *c.explain(err) // a copy, since some errors are shared
		failure.Applied, err = changed.Applied, &failure
	}
	c.settle(nil)
	return changed, err
}

func (c *call) needConnectors() error {
	if !c.offers("connectors") {
		return unsupported("managing continuous queries")
	}
	return nil
}

// askWorker implements Viewer.Connect.
func (c *call) askWorker(ctx context.Context, method, path string, body, into any) error {
	if err := c.needConnectors(); err != nil {
		return err
	}
	const configurations = "expand=info&"
	withoutConfigs := strings.Contains(path, configurations) && !c.may(auth.Alter, auth.Cluster, auth.ClusterName)
	if withoutConfigs {
		path = strings.Replace(path, configurations, "", 1)
	}
	var sent []byte
	if body != nil {
		sent, _ = json.Marshal(body) // cannot fail
	}
	status, answer := c.Host.Connect(ctx, c.Client, method, path, sent)
	if err := cmp.Or(ctx.Err(), workerError(status, answer)); err != nil || into == nil {
		return err
	}
	if withoutConfigs {
		var err error
		if answer, err = c.addTopicsOfQueries(answer); err != nil {
			return err
		}
	}
	return json.Unmarshal(answer, into)
}

// workerError returns nil for a success.
func workerError(status int, answer []byte) error {
	if status >= http.StatusOK && status < http.StatusMultipleChoices {
		return nil
	}
	var failure struct{ Message string }
	_ = json.Unmarshal(answer, &failure) // the answer may be plain text
	codes := map[int]string{http.StatusBadRequest: "invalid", http.StatusForbidden: "forbidden", http.StatusNotFound: "not_found"}
	return &Error{Status: cmp.Or(status, http.StatusServiceUnavailable), Code: cmp.Or(codes[status], "failed"),
		Message: cmp.Or(failure.Message, fmt.Sprintf("the worker answered with status %d", status))}
}

// addTopicsOfQueries gives a list of statuses the part of each query's configuration that needs only Describe.
func (c *call) addTopicsOfQueries(statuses []byte) ([]byte, error) {
	var all map[string]map[string]any
	v, err := c.view()
	if err = cmp.Or(err, json.Unmarshal(statuses, &all)); err != nil {
		return nil, err
	}
	for _, one := range v.Connectors {
		if q := topicsOfQuery(&one); q != nil && all[one.Name] != nil {
			all[one.Name]["info"] = map[string]any{"config": map[string]string{wire.QueryInputsOption: strings.Join(q.Inputs, ","),
				wire.QueryOutputOption: q.Output, wire.QueryLettersOption: q.DeadLetters,
				wire.QueryOption: "-- the statement needs the Alter permission on the cluster"}}
		}
	}
	return json.Marshal(all)
}

// topicsOfQuery returns nil for any other connector.
func topicsOfQuery(c *diagnose.Connector) *QueryTopics {
	if c.Query == nil || len(c.Writes) == 0 {
		return nil
	}
	return &QueryTopics{Inputs: c.Query.Inputs, Output: c.Writes[0], DeadLetters: c.DeadLetters}
}
