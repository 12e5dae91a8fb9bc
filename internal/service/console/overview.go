package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

func (c *call) session() (Session, error) {
	s := Session{Roles: []string{}, CanLogOut: c.HasCookie, Local: c.Local, ReadOnly: c.ReadOnly, Features: []string{},
		Cluster: c.Name, Bootstrap: c.Bootstrap, Postgres: c.Postgres, Version: c.Version,
		May: c.operations(auth.Cluster, auth.ClusterName, auth.Describe, auth.DescribeConfigs, auth.Create, auth.Alter,
			auth.AlterConfigs)}
	if c.Principal != auth.Anonymous {
		s.User = c.Principal.Name
	}
	s.GroupsState, s.Groups = c.Groups.State(), append([]string{}, c.Groups.Names()...)
	if c.Groups != "" {
		s.GroupsUntil = new(c.GroupsEnd.UTC())
	}
	if !c.HideMessages {
		s.Features = append(s.Features, "messages")
	}
	if !c.HideMessages && c.SQL != nil {
		s.Features = append(s.Features, "sql")
	}
	if c.Host != nil {
		s.Kafka, s.Roles = kafka.Level, append(s.Roles, c.Host.Roles(c.Client)...)
		s.Features = slices.Concat(s.Features, c.Host.Features(), []string{"stats", "dismiss", "trash"})
	}
	return s, nil
}

func (c *call) noContent() error {
	c.w.WriteHeader(http.StatusNoContent)
	return nil
}

func (c *call) cluster() (Cluster, error) {
	v, err := c.view()
	if err != nil {
		return Cluster{}, err
	}
	s := Cluster{ID: v.ID, AsOf: v.Time, Nodes: len(v.Nodes), Groups: len(v.Groups), Schemas: len(v.Subjects),
		Connectors: len(v.Connectors), Transactions: len(v.Transactions), Bucket: v.Bucket(), Backup: v.Backup()}
	problems, _ := c.split(v.Found)
	for _, p := range problems {
		s.Critical += count(p.Severity == diagnose.Critical)
		s.Warnings += count(p.Severity == diagnose.Warning)
		s.GroupsBehind += count(p.Kind == "group_behind")
		s.ConnectorsFailed += count(p.Kind == "connector_failed")
	}
	for i := range v.Groups {
		g := &v.Groups[i]
		s.GroupsLagging += count(g.Progress().Waiting >= v.LagLimit && v.Lag(g) != nil)
	}
	s.addTopics(v)
	s.addQueries(v, problems)
	s.ApplicationTopics, s.FoldedTopics = c.countOwned(v)
	s.addNodes(v)
	c.notChecked.Merge(v.NotChecked)
	isComplete := len(v.NotChecked) == 0
	s.Headline, s.Summary = diagnose.Headline(len(problems)), s.summary(len(problems) > 0 && isComplete, v.Partial)
	if len(problems) == 0 && !isComplete {
		s.Headline = "Not everything was checked"
	}
	if v.Failure != "" {
		s.Summary = "This page shows the last known values."
	}
	return s, nil
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (s *Cluster) addTopics(v *monitor.View) {
	records, bytes := float64(diagnose.Unknown), float64(diagnose.Unknown)
	for i := range v.Topics {
		t := summarize(&v.Topics[i])
		s.Size, s.Offline, s.UnderReplicated = s.Size+t.Size, s.Offline+t.Offline, s.UnderReplicated+t.UnderReplicated
		if t.Internal {
			s.InternalPartitions += t.Partitions
			s.InternalUnderReplicated += t.UnderReplicated
		} else {
			s.Topics, s.Partitions = s.Topics+1, s.Partitions+t.Partitions
			records, bytes = diagnose.AddKnown(records, orUnknown(t.RecordsIn)), diagnose.AddKnown(bytes, orUnknown(t.BytesIn))
		}
	}
	s.RecordsIn, s.BytesIn = known(records), known(bytes)
}

func (s *Cluster) addNodes(v *monitor.View) {
	const unknown = float64(diagnose.Unknown)
	disk, in, out, p50, p99, connections := unknown, unknown, unknown, unknown, unknown, 0
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if s.NodesUp += count(n.Up()); n.DiskTotal > 0 && n.DiskFree >= 0 {
			disk = max(disk, 1-float64(n.DiskFree)/float64(n.DiskTotal))
		}
		if u := v.Usage[n.ID]; u != nil {
			in, out = diagnose.AddKnown(in, u.BytesInRate), diagnose.AddKnown(out, u.BytesOutRate)
			p50, p99, connections = max(p50, u.AckP50), max(p99, u.AckP99), connections+u.Connections
		}
	}
	s.DiskUsed, s.BytesOut, s.AckP50Seconds, s.AckP99Seconds = known(disk), known(out), known(p50), known(p99)
	if len(v.Usage) > 0 {
		s.BytesIn, s.Connections = known(in), &connections
	}
}

func (s *Cluster) summary(restIsFine, partial bool) string {
	nodes := fmt.Sprintf("all %d nodes are up", s.Nodes)
	if s.Nodes == 1 {
		nodes = "the node is up"
	}
	every := "every partition"
	if partial {
		every += " that you may see"
	}
	switch fine := nodes + " and " + every + " has a leader and all its replicas."; {
	case s.NodesUp < s.Nodes || s.Offline > 0 || s.UnderReplicated > 0:
		text := fmt.Sprintf("%d of %s %s up.", s.NodesUp, diagnose.Count(s.Nodes, "node"),
			diagnose.Verb(s.NodesUp, "is", "are"))
		if n := s.Offline; n > 0 {
			text += " " + diagnose.Count(n, "partition") + diagnose.Verb(n, " has", " have") + " no leader."
		}
		if n := s.UnderReplicated; n > 0 {
			text += " " + diagnose.Count(n, "partition") + diagnose.Verb(n, " lacks", " lack") + " a replica"
			if s.InternalUnderReplicated > 0 {
				text += ", including " + diagnose.Number(s.InternalUnderReplicated) + " of internal topics"
			}
			text += "."
		}
		return text
	case restIsFine:
		return "Everything else is fine: " + fine
	default:
		return strings.ToUpper(fine[:1]) + fine[1:]
	}
}

// DismissedKey is the cluster-wide config that lists the hidden problems. Its value is a JSON object that maps the id
// of a problem to the time until which it is hidden, in seconds since 1970.
const DismissedKey = "console.dismissed"

// dismissed parses the value of DismissedKey, and omits the entries that have expired.
func dismissed(config string) map[string]int64 {
	var until map[string]int64
	if json.Unmarshal([]byte(config), &until) != nil || until == nil {
		return map[string]int64{}
	}
	maps.DeleteFunc(until, func(_ string, end int64) bool { return end <= time.Now().Unix() })
	return until
}

// SplitDismissed splits problems into those that are shown and those that the value of DismissedKey hides.
func SplitDismissed(all []diagnose.Problem, config string) (shown, hidden []diagnose.Problem) {
	until := dismissed(config)
	return keep(all, func(p *diagnose.Problem) bool { return until[p.ID] == 0 }),
		keep(all, func(p *diagnose.Problem) bool { return until[p.ID] != 0 })
}

func (c *call) split(all []diagnose.Problem) (shown, hidden []diagnose.Problem) {
	if c.Host == nil {
		return all, []diagnose.Problem{}
	}
	return SplitDismissed(all, c.Host.Config(DismissedKey))
}

func (c *call) problems() (Problems, error) {
	limit, err := c.number("limit", 100, 1000)
	if err != nil {
		return Problems{}, err
	}
	v, err := c.view()
	if err != nil {
		return Problems{}, err
	}
	shown, hidden := c.split(v.Found)
	c.notChecked.Merge(v.NotChecked)
	return Problems{Items: shown[:min(len(shown), limit)], Total: len(shown), Dismissed: hidden}, nil
}

// change returns the result of a request that changes something.
func (c *call) change(command, effect string, args ...any) Change {
	return Change{DryRun: c.dryRun, Effect: fmt.Sprintf(effect, args...), Warnings: []string{}, Command: command}
}

func (c *Change) warn(format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...))
}

// duration parses a duration such as 90s, 1h or 7d.
func duration(field, text string) (time.Duration, error) {
	d, err := timetext.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, invalid(field, "invalid duration %q: use a value such as 10m, 1h or 7d", text)
	}
	return d, nil
}

func (c *call) dismiss(d *Dismissal) (Change, error) {
	if c.Host == nil {
		return Change{}, unsupported("hiding a problem")
	} else if d.ID == "" {
		return Change{}, invalid("id", "missing id: use the id of a problem")
	} else if err := c.needCluster(auth.AlterConfigs); err != nil {
		return Change{}, err
	}
	until := dismissed(c.Host.Config(DismissedKey))
	result := c.change("", "The problem is hidden from all users, and causes no notifications.")
	if until[d.ID] = math.MaxInt64; d.For != "ever" {
		span, err := duration("for", d.For)
		if err != nil {
			return result, err
		} else if until[d.ID] = time.Now().Add(span).Unix(); span == 0 {
			delete(until, d.ID)
			result.Effect = "The problem is shown again."
		}
	}
	text, _ := json.Marshal(until) // cannot fail
	brokers, err := c.connect()
	if err == nil {
		err = brokers.AlterConfigs(c.ctx, admin.AllBrokers,
			[]admin.ConfigChange{{Key: DismissedKey, Value: new(string(text))}}, c.dryRun)
	}
	if err == nil {
		c.settle(func(*monitor.View) bool { return c.Host.Config(DismissedKey) == string(text) })
	}
	return result, err
}

func (c *call) changes() (List[diagnose.Event], error) {
	limit, err := c.number("limit", 100, 1000)
	if err != nil {
		return List[diagnose.Event]{}, err
	}
	fold, err := c.flag("fold")
	if err != nil {
		return List[diagnose.Event]{}, err
	}
	v, err := c.view()
	if err != nil {
		return List[diagnose.Event]{}, err
	}
	list := whole(keep(v.Events, func(e *diagnose.Event) bool { return !fold || !isAboutPartOfQuery(e) }))
	slices.Reverse(list.Items)
	list.Items = list.Items[:min(list.Total, limit)]
	return list, nil
}

// maxFound limits the results of find.
const maxFound = 20

// closeness returns how well a name matches q, which is in lower case. Lower is better; -1 means no match.
func closeness(name, q string) int {
	switch name = strings.ToLower(name); {
	case name == q:
		return 0
	case strings.HasPrefix(name, q):
		return 1
	case strings.Contains(name, q):
		return 2
	}
	for _, r := range q { // the letters in order, as in "pset" for payments-settlement
		_, rest, ok := strings.Cut(name, string(r))
		if name = rest; !ok {
			return -1
		}
	}
	return 3
}

func (c *call) find() (List[Found], error) {
	fold, err := c.flag("fold")
	if err != nil {
		return List[Found]{}, err
	}
	v, err := c.view()
	if err != nil {
		return List[Found]{}, err
	}
	c.dependsOn(v, diagnose.PartGroups, diagnose.PartSchemas, diagnose.PartConnectors)
	type match struct {
		kind, path, name string
		rank             int
		detail           func() string
	}
	var matches []match
	q := strings.ToLower(strings.TrimSpace(c.parameter("q")))
	apps := c.applications(listPatience)
	each := eachName
	if fold {
		each = eachFoldedName
	}
	each(v, func(kind, path, name string, internal bool, detail func() string) {
		if kind == "group" && apps.Applications[name] != nil {
			path = "/applications/"
		}
		if rank := closeness(name, q); rank >= 0 {
			internal = internal || kind == "topic" && c.ownerOf(apps, name) != ""
			matches = append(matches, match{kind, path, name, 2*rank + count(internal), detail})
		}
	})
	slices.SortStableFunc(matches, func(a, b match) int { return cmp.Compare(a.rank, b.rank) })
	return List[Found]{Total: len(matches), Items: convert(matches[:min(len(matches), maxFound)], func(m *match) Found {
		return Found{m.kind, m.name, m.detail(), m.path + url.PathEscape(strings.TrimPrefix(m.name, m.kind+" "))}
	})}, nil
}

type nameVisitor func(kind, path, name string, internal bool, detail func() string)

// eachName visits everything that has a page, starting with the kinds that people look for most.
func eachName(v *monitor.View, visit nameVisitor) {
	for i := range v.Topics {
		visit("topic", "/topics/", v.Topics[i].Name, v.Topics[i].Internal, func() string {
			t := summarize(&v.Topics[i])
			return t.amount().Records() + " in " + diagnose.Count(t.Partitions, "partition")
		})
	}
	for i := range v.Groups {
		visit("group", "/consumers/", v.Groups[i].Name, false, func() string {
			g := &v.Groups[i]
			return diagnose.Count(len(g.Members), "member") + ", " + g.Progress().Amount().Records() + " to read"
		})
	}
	for _, subject := range v.Subjects {
		visit("schema", "/schemas/", subject, false, func() string { return "" })
	}
	for _, connector := range v.Connectors {
		detail := strings.ToLower(connector.State)
		if connector.Query != nil {
			detail += " query"
		}
		visit("connector", "/connectors/", connector.Name, false, func() string { return detail })
	}
	for _, n := range v.Nodes {
		visit("node", "/nodes/", "node "+strconv.Itoa(int(n.ID)), false, func() string { return n.Address })
	}
}
