package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/gregorhq/gregor/internal/app/metrics"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// askNode calls answerQuestion on a node, which may be this one, and decodes the answer.
func (c *webConsole) askNode(ctx context.Context, id int32, question string, into any) (err error) {
	var response *wire.RegistryResponse
	if address, other := c.node.AddressOf(kafka.NodeID(id)); other {
		response, err = c.link.ForwardHTTP(ctx, address, peer.Console,
			&wire.RegistryRequest{Method: http.MethodGet, Path: statsPath + question})
	} else {
		response = c.answerQuestion(question)
	}
	if err != nil {
		return err
	} else if response.ErrorCode != 0 || response.Status != http.StatusOK {
		return fmt.Errorf("node %d does not support this request; it may be running an older version", id)
	}
	return json.Unmarshal(response.Body, into)
}

// answerQuestion answers a request from the console of this or another node. The console that sends the request has
// already checked its user's permissions.
func (c *webConsole) answerQuestion(question string) *wire.RegistryResponse {
	var answer any
	u, err := url.Parse(question)
	switch {
	case err != nil:
	case u.Path == "stats":
		s := c.stats.measure()
		s.OthersFillDisk = c.stats.history().OthersFillDisk(s.Time)
		s.DiskFullAt, answer = c.stats.history().DiskFullAt(s.Time), s
	case u.Path == "series":
		span, _ := time.ParseDuration(u.Query().Get("for"))
		series := map[string]monitor.Samples{}
		for _, name := range u.Query()["name"] {
			series[name] = c.stats.history().Samples(name, time.Now(), span)
		}
		answer = series
	case u.Path == "tasks":
		answer = c.ownTasks()
	case u.Path == "audit" && c.gate.audit != nil:
		answer, err = c.gate.audit.Tail(auditTail)
	default:
		err = errors.ErrUnsupported
	}
	body, invalid := json.Marshal(answer)
	if err != nil || invalid != nil {
		return &wire.RegistryResponse{Status: http.StatusNotFound}
	}
	return &wire.RegistryResponse{Status: http.StatusOK, Body: body}
}

// Series implements console.Host.
func (c *webConsole) Series(ctx context.Context, node int32, names []string, span time.Duration) (
	series map[string]monitor.Samples, err error) {
	query := url.Values{"name": names, "for": {span.String()}}
	err = c.askNode(ctx, node, "series?"+query.Encode(), &series)
	return series, err
}

// Tasks implements console.Host.
func (c *webConsole) Tasks(ctx context.Context, node int32) (tasks []console.ConnectorActivity, err error) {
	err = c.askNode(ctx, node, "tasks", &tasks)
	return tasks, err
}

// ownTasks describes the connector tasks that run on this node.
func (c *webConsole) ownTasks() (tasks []console.ConnectorActivity) {
	m := c.connectors.metrics()
	if m == nil {
		return nil
	}
	for _, t := range m.Tasks[:min(len(m.Tasks), metrics.MaxConnectors)] {
		if a := t.Activity; a != nil {
			tasks = append(tasks,
				console.ConnectorActivity{Name: t.Connector, Records: a.Writes.Rate(), Read: a.Reads.Rate(), Skipped: a.Skipped.Load()})
		}
	}
	return tasks
}

// Audit implements console.Host.
func (c *webConsole) Audit(ctx context.Context, node int32) (lines []byte, err error) {
	err = c.askNode(ctx, node, "audit", &lines)
	return lines, err
}

func (c *webConsole) statsOf(ctx context.Context, node int32) (*monitor.Stats, error) {
	stats := new(monitor.Stats)
	return stats, c.askNode(ctx, node, "stats", stats)
}
