package console

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// view returns the part of the latest snapshot that the user may see. A request calls it at most once.
func (c *call) view() (*monitor.View, error) {
	return c.viewWith(func(*monitor.View) bool { return true })
}

// viewWith is like view, but takes a new snapshot if the has callback returns false for the latest one, because the
// item that the caller is looking for may have been created since then.
func (c *call) viewWith(has func(*monitor.View) bool) (*monitor.View, error) {
	v, err := c.Monitor.View(c.ctx)
	if err == nil && v.Failure == "" && !has(v) {
		v, err = c.Monitor.Refresh(c.ctx)
	}
	if err == nil {
		err = c.enter(c.views, nil)
	}
	if err != nil {
		return nil, err
	}
	c.dependsOn(v, diagnose.PartCluster)
	return c.visible(v), nil
}

// settleTimeout limits how long a request waits for its change to appear in the snapshot. A busy node rests for a
// second between snapshots, and may need several of them.
const settleTimeout = timeout / 2

// settle waits until the snapshot shows a change, so that the user's next request sees the change. The shows callback
// reports whether a snapshot contains the change. If shows is nil, settle takes just one new snapshot.
func (c *call) settle(shows func(*monitor.View) bool) {
	ctx, cancel := context.WithTimeout(c.ctx, settleTimeout)
	defer cancel()
	for !c.dryRun {
		if v, err := c.Monitor.Refresh(ctx); err != nil || shows == nil || shows(v) {
			return
		}
	}
}

func (c *call) offers(feature string) bool {
	return c.Host != nil && slices.Contains(c.Host.Features(), feature)
}

// keep returns a copy of list with the elements for which f returns true. f may change the copy of an element.
func keep[T any](list []T, f func(*T) bool) []T {
	kept := make([]T, 0, len(list))
	for _, one := range list {
		if kept = append(kept, one); !f(&kept[len(kept)-1]) {
			kept = kept[:len(kept)-1]
		}
	}
	return kept
}

// visible returns a snapshot without the information that the user is not allowed to see.
func (c *call) visible(all *monitor.View) *monitor.View {
	if !c.offers("acls") && !c.HideMessages && c.Masks == nil {
		return all
	}
	v := *all
	v.Topics = keep(all.Topics, func(t *diagnose.Topic) bool {
		if !c.may(auth.DescribeConfigs, auth.Topic, t.Name) {
			t.Config = nil
		}
		return c.may(auth.Describe, auth.Topic, t.Name)
	})
	v.Partial = len(v.Topics) < len(all.Topics) || all.Partial
	if v.Partial {
		v.NotChecked.Add(diagnose.PartTopics, monitor.HiddenTopics)
	}
	seesGroup := func(g *diagnose.Group) bool {
		if !c.may(auth.Describe, auth.Group, g.Name) {
			return false
		}
		g.Positions = keep(g.Positions, func(p *diagnose.Position) bool {
			if p.HotKey != "" && (c.HideMessages || c.mayHideKey(p.Topic) || !c.may(auth.Read, auth.Topic, p.Topic)) {
				p.HotKey, p.HotShare = "", 0
			}
			return v.Topic(p.Topic) != nil
		})
		return true
	}
	v.Groups, v.Unstarted = keep(all.Groups, seesGroup), keep(all.Unstarted, seesGroup)
	v.Transactions = keep(all.Transactions, func(t *diagnose.Transaction) bool {
		t.Partitions = keep(t.Partitions, func(p *diagnose.PartitionID) bool { return v.Topic(p.Topic) != nil })
		return c.may(auth.Describe, auth.TransactionalID, t.ID)
	})
	v.Events = keep(all.Events, c.seesEvent)
	viewer := wire.LossViewer{User: c.Principal.Name, Host: c.Client.Address,
		SeesCluster: c.may(auth.Describe, auth.Cluster, auth.ClusterName),
		SeesTopic:   func(name string) bool { return c.may(auth.Describe, auth.Topic, name) }}
	v.Nodes = keep(all.Nodes, func(n *diagnose.Node) bool {
		n.Health.Losses = keep(n.Health.Losses, func(l *wire.Loss) bool { return viewer.Sees(*l) })
		return true
	})
	if !c.may(auth.Alter, auth.Cluster, auth.ClusterName) {
		v.Connectors = diagnose.HideErrors(all.Connectors)
	}
	if !viewer.SeesCluster {
		v.NotChecked = withoutDescribe(v.NotChecked)
		v.Usage, v.Brokers, v.Quorum, v.Connectors = nil, nil, nil, nil
		v.Nodes = keep(v.Nodes, func(n *diagnose.Node) bool {
			*n = diagnose.Node{ID: n.ID, Address: n.Address, Rack: n.Rack, State: n.State, Unexamined: true,
				DiskTotal: diagnose.Unknown, DiskFree: diagnose.Unknown, Health: wire.Health{Losses: n.Health.Losses}}
			return true
		})
	}
	if v.Subjects = nil; len(all.Subjects) > 0 {
		if status, body := c.Host.Registry(c.ctx, c.Client, "/subjects"); status == http.StatusOK {
			_ = json.Unmarshal(body, &v.Subjects)
			slices.Sort(v.Subjects)
		} else {
			v.NotChecked.Add(diagnose.PartSchemas, "the registry answered with status "+strconv.Itoa(status))
		}
	}
	v.Found = v.Problems()
	return &v
}

func (c *call) seesEvent(e *diagnose.Event) bool {
	switch {
	case e.Kind == "config_changed":
		return c.may(auth.DescribeConfigs, auth.Topic, e.Subject.Name)
	case e.Subject.Kind == "topic":
		return c.may(auth.Describe, auth.Topic, e.Subject.Name)
	case e.Subject.Kind == "group":
		return c.may(auth.Describe, auth.Group, e.Subject.Name)
	}
	return c.may(auth.Describe, auth.Cluster, auth.ClusterName)
}

// viewTopic returns the topic named in the request's path.
func (c *call) viewTopic() (*monitor.View, *diagnose.Topic, error) {
	name := c.r.PathValue("topic")
	if err := c.need(auth.Describe, auth.Topic, name); err != nil {
		return nil, nil, err
	}
	v, err := c.viewWith(func(v *monitor.View) bool { return v.Topic(name) != nil })
	if err != nil {
		return nil, nil, err
	}
	if t := v.Topic(name); t != nil {
		return v, t, nil
	}
	e := explain(c.notFound(&admin.NotFoundError{Kind: "topic", Name: name,
		Known: convert(v.Topics, func(t *diagnose.Topic) string { return t.Name })}))
	for _, event := range v.Events {
		if event.Kind == "topic_deleted" && event.Subject.Name == name {
			e.Message = "the topic " + name + " was deleted " + diagnose.Duration(max(time.Since(event.Time), time.Second)) + " ago"
		}
	}
	return nil, nil, e
}

// convert applies f to each element of list and returns the results. It never returns nil.
func convert[From, To any](list []From, f func(*From) To) []To {
	converted := make([]To, len(list))
	for i := range list {
		converted[i] = f(&list[i])
	}
	return converted
}

// known returns a pointer to a number, or nil if the number is diagnose.Unknown.
func known[N int | int64 | float64](n N) *N {
	if n < 0 {
		return nil
	}
	return &n
}

func seconds(d time.Duration) *float64 { return known(d.Seconds()) }

func knownTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return new(t.UTC())
}

// orUnknown is the inverse of known, for sorting.
func orUnknown[N int64 | float64](n *N) float64 {
	if n == nil {
		return diagnose.Unknown
	}
	return float64(*n)
}

// whole returns a list that has only one page.
func whole[T any](items []T) List[T] {
	return List[T]{Items: append([]T{}, items...), Total: len(items)}
}

// ordering says how a list is searched and sorted.
type ordering[T any] struct {
	name      func(*T) string             // returns an item's unique name, which the q parameter searches
	byDefault string                      // the default value of the sort parameter
	keys      map[string]func(*T) float64 // the sort key for each field; nil means sort by name
}

// place is the position of an item in a sorted list. A cursor holds the place of the last item on a page. As a result,
// adding or deleting items between two requests does not cause other items to be repeated or skipped.
type place struct {
	key   float64
	name  string
	index int
}

func (p place) cursor() string {
	return base64.RawURLEncoding.EncodeToString([]byte(strconv.FormatFloat(p.key, 'g', -1, 64) + " " + p.name))
}

func parsePlace(cursor string) (p place, err error) {
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	key, name, _ := strings.Cut(string(text), " ")
	if p.name = name; err == nil {
		p.key, err = strconv.ParseFloat(key, 64)
	}
	if err != nil {
		return p, invalid("cursor", "invalid cursor: use the value of next from the previous page")
	}
	return p, nil
}

// page returns one page of items, according to the request parameters q, sort, limit and cursor.
func page[T any](c *call, items []T, o ordering[T]) (List[T], error) {
	field, descending := strings.CutPrefix(cmp.Or(c.parameter("sort"), o.byDefault), "-")
	key, ok := o.keys[field]
	if !ok {
		return List[T]{}, invalid("sort", "cannot sort by %q: use %s", field,
			strings.Join(slices.Sorted(maps.Keys(o.keys)), ", "))
	}
	var places []place
	q := strings.ToLower(strings.TrimSpace(c.parameter("q")))
	for i := range items {
		if p := (place{name: o.name(&items[i]), index: i}); strings.Contains(strings.ToLower(p.name), q) {
			if key != nil {
				p.key = key(&items[i])
			}
			places = append(places, p)
		}
	}
	list, shown, err := c.choose(places, descending, key == nil)
	if list.Total == 0 && q != "" {
		list.Nearest = nearest(q, convert(items, o.name))
	}
	chosen := convert(shown, func(p *place) T { return items[p.index] })
	return List[T]{Items: chosen, Total: list.Total, Next: list.Next, Nearest: list.Nearest}, err
}

// choose sorts places, and returns those on the page that the request asks for.
func (c *call) choose(places []place, descending, byName bool) (list List[place], shown []place, err error) {
	compare := func(a, b place) int {
		keys, names := cmp.Compare(a.key, b.key), cmp.Compare(a.name, b.name)
		if descending && byName {
			return -names
		} else if descending {
			keys = -keys
		}
		return cmp.Or(keys, names)
	}
	slices.SortFunc(places, compare)
	list.Total = len(places)
	if cursor := c.parameter("cursor"); cursor != "" {
		last, err := parsePlace(cursor)
		if err != nil {
			return list, nil, err
		}
		i, found := slices.BinarySearchFunc(places, last, compare)
		if found {
			i++
		}
		places = places[i:]
	}
	limit, err := c.number("limit", 100, 1000)
	if err == nil && len(places) > limit {
		places, list.Next = places[:limit], places[limit-1].cursor()
	}
	return list, places, err
}

// trendPoints is the maximum length of a trend.
const trendPoints = 30

// trend returns the last hour of a series as a few averages. It skips missing samples.
func (c *call) trend(v *monitor.View, kind, name, series string) []float64 {
	values := c.Monitor.Samples(diagnose.Subject{Kind: kind, Name: name}, series, v.Time, time.Hour).Values
	values = slices.DeleteFunc(values, func(value float32) bool { return value < 0 })
	trend := []float64{}
	for part := range slices.Chunk(values, max((len(values)+trendPoints-1)/trendPoints, 1)) {
		sum := float32(0)
		for _, value := range part {
			sum += value
		}
		trend = append(trend, round(float64(sum)/float64(len(part))))
	}
	return trend
}

// round keeps four significant digits of a sample, which is enough for a chart.
func round(value float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(value, 'e', 3, 64), 64)
	return rounded
}
