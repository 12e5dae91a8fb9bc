package console

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// nodeTimeout limits how long a page waits for one node.
const nodeTimeout = 3 * time.Second

func (c *call) series() (Series, error) {
	span, err := duration("for", cmp.Or(c.parameter("for"), "1h"))
	if err != nil {
		return Series{}, err
	}
	of, valid := diagnose.Subject{Kind: "node", Name: c.parameter("node")}, monitor.NodeSeries
	if topic := c.parameter("topic"); topic != "" {
		of, valid, err = diagnose.Subject{Kind: "topic", Name: topic}, monitor.TopicSeries,
			c.need(auth.Describe, auth.Topic, topic)
	} else if group := c.parameter("group"); group != "" {
		of, valid, err = diagnose.Subject{Kind: "group", Name: group}, monitor.GroupSeries,
			c.need(auth.Describe, auth.Group, group)
	} else {
		err = c.needCluster(auth.Describe)
	}
	if err != nil {
		return Series{}, err
	}
	names := slices.Compact(slices.Sorted(strings.SplitSeq(c.parameter("name"), ",")))
	for _, name := range names {
		if !slices.Contains(valid, name) {
			return Series{}, invalid("name", "unknown series %q: use %s", name, strings.Join(valid, ", "))
		}
	}
	v, err := c.view()
	if err != nil {
		return Series{}, err
	}
	return merge(names, c.samples(v, of, names, min(span, monitor.MaxSpan))), nil
}

// samples returns the parts that make up the series of a subject, such as one for each node.
func (c *call) samples(v *monitor.View, of diagnose.Subject, names []string, span time.Duration) (
	parts []map[string]monitor.Samples) {
	own := func(of diagnose.Subject) {
		part := map[string]monitor.Samples{}
		for _, name := range names {
			part[name] = c.Monitor.Samples(of, name, v.Time, span)
		}
		parts = append(parts, part)
	}
	switch {
	case of.Kind != "node":
		own(of)
	case c.Host == nil && of.Name == "": // outside a node, the console can measure only the writes to topics
		for _, t := range v.Topics {
			if !t.Internal {
				own(diagnose.Subject{Kind: "topic", Name: t.Name})
			}
		}
	case c.Host != nil:
		if of.Name == "" {
			c.dependsOnAllNodes(v, diagnose.PartStats)
		}
		parts, _ = fromNodes(c, v, diagnose.PartStats, func(ctx context.Context, id int32) (map[string]monitor.Samples, error) {
			if of.Name != "" && of.Name != strconv.Itoa(int(id)) {
				return nil, nil
			}
			return c.Host.Series(ctx, id, names, span)
		})
	}
	return parts
}

// fromNodes calls ask for all running nodes concurrently. It returns the answers and the ids of the nodes that gave
// them. If a node fails, it notes the part as not checked.
func fromNodes[T any](c *call, v *monitor.View, part diagnose.Part, ask func(context.Context, int32) (T, error)) (
	answers []T, ids []int32) {
	ctx, cancel := context.WithTimeout(c.ctx, nodeTimeout)
	defer cancel()
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, n := range v.Nodes {
		if n.Up() {
			all.Go(func() {
				answer, err := ask(ctx, n.ID)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					c.notChecked.Add(part, admin.NodeReason(n.ID, err))
				} else {
					answers, ids = append(answers, answer), append(ids, n.ID)
				}
			})
		}
	}
	all.Wait()
	return answers, ids
}

// maxSamples limits the length of a series, even if a node's clock is far off.
const maxSamples = 720

// merge adds up the parts of each series. For fractions, such as CPU usage, and for latencies, it takes the highest
// value instead.
func merge(names []string, parts []map[string]monitor.Samples) Series {
	first, end, step := int64(math.MaxInt64), int64(0), int64(monitor.RecordInterval.Seconds())
	for _, part := range parts {
		for _, s := range part {
			if len(s.Values) > 0 && s.Step > 0 {
				first, end, step = min(first, s.First), max(end, s.End()), s.Step
			}
		}
	}
	merged := Series{Times: []int64{}, Step: int(step), Values: map[string][]*float64{}}
	for t := max(first, end-maxSamples*step); t < end; t += step {
		merged.Times = append(merged.Times, t)
	}
	for _, name := range names {
		combine := diagnose.AddKnown
		if name == "cpu" || name == "disk_used" || strings.HasPrefix(name, "ack_") {
			combine = math.Max
		}
		merged.Values[name] = convert(merged.Times, func(t *int64) *float64 {
			value := float64(diagnose.Unknown)
			for _, part := range parts {
				value = combine(value, part[name].At(*t))
			}
			return known(round(value))
		})
	}
	return merged
}
