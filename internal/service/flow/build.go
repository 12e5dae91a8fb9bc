package flow

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// A map comes from two kinds of facts. Configs, committed offsets and manifests declare arrows, which stay while nothing
// flows. The nodes' counts of their clients give those arrows their rates, and add the clients that declare nothing.
// owners.go decides which box a client belongs to.

// TopicID returns the id of a topic's box.
func TopicID(name string) string { return "topic:" + name }

func groupID(name string) string     { return "group:" + name }
func connectorID(name string) string { return "connector:" + name }
func linkID(name string) string      { return "link:" + name }

// Build returns the map of a snapshot. Topics and groups that the snapshot lacks are left out, so the facts may cover more
// than its user may see. internal includes the topics in which Gregor keeps its own state.
func Build(s *diagnose.Snapshot, problems []diagnose.Problem, facts Facts, internal bool) Map {
	b := &builder{snapshot: s, facts: facts, boxes: map[string]*Box{}, arrows: map[ends]*draft{},
		topics: map[string]string{}, groups: map[string]string{}}
	b.addQueries()
	b.addApplications()
	b.addTopics(internal)
	b.addConnectors()
	b.addGroups(problems)
	b.addDeclaredByQueries()
	b.addDeclaredByApplications()
	b.addDeadLetters()
	b.addLinks()
	b.addClients()
	b.addExternalSystems()
	b.addProblems(problems)
	return b.finish()
}

type builder struct {
	snapshot *diagnose.Snapshot
	facts    Facts
	boxes    map[string]*Box
	arrows   map[ends]*draft
	// topics and groups have the ids of the boxes that stand for them, such as an application's for its changelog.
	topics, groups map[string]string
	// crowded lists the topics from which a default client id reads more than its groups explain.
	crowded []string
}

type ends struct{ from, to string }

// draft is an arrow that is being put together.
type draft struct {
	Arrow
	records, bytes float64
	last           time.Time
	clients        clientSet
	// committed is the rate at which a group's offsets advance, for when its traffic is unknown.
	committed float64
	// uncounted is set if the counts of clients do not have the arrow's traffic, or not apart from that of others.
	uncounted bool
}

func (b *builder) add(box Box) *Box {
	if b.boxes[box.ID] == nil {
		b.boxes[box.ID] = &box
	}
	return b.boxes[box.ID]
}

// arrow returns the arrow between two boxes. If an end has no box, or both are the same, the arrow is not on the map.
func (b *builder) arrow(from, to string) *draft {
	key := ends{from, to}
	if d := b.arrows[key]; d != nil {
		return d
	}
	d := &draft{Arrow: Arrow{From: from, To: to}, committed: diagnose.Unknown}
	if from != to && b.boxes[from] != nil && b.boxes[to] != nil {
		b.arrows[key] = d
	}
	return d
}

// deadLetters draws the arrow to a topic that takes the records which a box cannot process.
func (b *builder) deadLetters(from, topic string) {
	to := b.boxes[TopicID(topic)]
	if to != nil && b.boxes[from] != nil {
		to.Kind = DeadLetters
		b.arrow(from, to.ID)
	}
}

func (b *builder) addApplications() {
	for _, app := range b.facts.Applications {
		if isQuery := b.groups[app.Name] != ""; isQuery {
			continue
		}
		box := b.add(Box{ID: groupID(app.Name), Kind: Application, Name: app.Name, Detail: app.Language})
		b.groups[app.Name] = box.ID
		for _, topic := range app.Internal {
			if b.snapshot.Topic(topic) != nil {
				b.topics[topic] = box.ID
				box.Folded = append(box.Folded, topic)
			}
		}
	}
}

func (b *builder) addDeclaredByApplications() {
	for _, app := range b.facts.Applications {
		id := b.groups[app.Name]
		for _, topic := range app.Inputs {
			b.arrow(b.topics[topic], id)
		}
		for _, topic := range app.Outputs {
			b.arrow(id, b.topics[topic])
		}
		for _, topic := range app.DeadLetters {
			b.deadLetters(id, topic)
		}
	}
}

func (b *builder) addTopics(internal bool) {
	for _, t := range b.snapshot.Topics {
		isFolded := b.topics[t.Name] != ""
		if isFolded || t.Internal && !internal {
			continue
		}
		use := b.facts.Uses.Topics[t.Name]
		box := b.add(Box{ID: TopicID(t.Name), Kind: Topic, Name: t.Name, Detail: diagnose.Count(len(t.Partitions), "partition"),
			LastWrite: knownTime(use.LastWrite), LastRead: knownTime(use.LastRead)})
		b.topics[t.Name] = box.ID
	}
}

func (b *builder) addConnectors() {
	for _, c := range b.snapshot.Connectors {
		if c.Query != nil {
			continue
		}
		box := b.add(Box{ID: connectorID(c.Name), Kind: Source, Name: c.Name, Detail: connectorDetail(c)})
		if c.Reads() != nil {
			box.Kind = Sink
			b.groups[diagnose.SinkGroupPrefix+c.Name] = box.ID
			b.deadLetters(box.ID, c.DeadLetters)
			continue
		}
		for _, topic := range c.Writes {
			b.arrow(box.ID, b.topics[topic])
		}
	}
}

func connectorDetail(c diagnose.Connector) string {
	switch c.State {
	case "PAUSED":
		return "paused"
	case "STOPPED":
		return "stopped"
	}
	return diagnose.Count(len(c.Tasks), "task")
}

func (b *builder) addGroups(problems []diagnose.Problem) {
	troubled := map[string]bool{}
	for _, p := range problems {
		troubled[b.boxOf(p.Subject)] = true
	}
	for _, g := range slices.Concat(b.snapshot.Groups, b.snapshot.Unstarted) {
		isRetry := b.mainGroupOf(&g) != nil
		for topic, progress := range g.Topics() {
			if b.topics[topic] == "" {
				continue
			}
			id := b.addGroup(&g)
			d := b.arrow(b.topics[topic], id)
			d.Retry = isRetry
			d.committed = progress.Read
			d.LagSeconds = known(progress.Waiting.Seconds())
			d.Behind = (troubled[id] || troubled[groupID(g.Name)]) && progress.Waiting >= b.snapshot.LagLimit
			if !progress.LagUnknown {
				d.Lag, d.LagUpTo = &progress.Lag, progress.LagUpTo
			}
		}
	}
}

// addGroup returns the id of the box that stands for a group.
func (b *builder) addGroup(g *diagnose.Group) string {
	if main := b.mainGroupOf(g); b.groups[g.Name] == "" && main != nil {
		b.groups[g.Name] = b.addGroup(main)
	}
	if b.groups[g.Name] == "" {
		box := b.add(Box{ID: groupID(g.Name), Kind: Group, Name: g.Name, Detail: diagnose.Count(len(g.Members), "member")})
		if g.Type == admin.ShareType {
			box.Kind = Queue
		}
		b.groups[g.Name] = box.ID
	}
	return b.groups[g.Name]
}

// addDeadLetters draws the dead letters that the brokers write.
func (b *builder) addDeadLetters() {
	for _, t := range b.snapshot.Topics {
		if t.Config[config.OnInvalidRecord] == config.DeadLetter {
			b.deadLetters(b.topics[t.Name], t.Name+config.DeadLetterSuffix)
		}
	}
	for queue, topic := range b.facts.QueueDeadLetters { // any order
		b.deadLetters(b.groups[queue], topic)
	}
}

func (b *builder) addLinks() {
	for _, l := range b.snapshot.Links() {
		link := b.add(Box{ID: linkID(l.Name), Kind: Link, Name: l.Name, Detail: string(l.State)})
		for _, t := range l.Topics {
			if t.State.Open() || t.State == wire.Unlinked || b.topics[t.Topic] == "" {
				continue
			}
			d := b.arrow(link.ID, b.topics[t.Topic])
			d.Lag = known(t.Lag)
			d.uncounted = true
			d.committed = writeRate(b.snapshot.Topic(t.Topic)) // nothing else may write to the topic
		}
	}
}

func writeRate(t *diagnose.Topic) float64 {
	sum := float64(diagnose.Unknown)
	for _, p := range t.Partitions {
		sum = diagnose.AddKnown(sum, p.Rate)
	}
	return sum
}

// addExternalSystems adds what connectors copy from or to. The rate is the sum of the connector's topics.
func (b *builder) addExternalSystems() {
	traffic := map[string][]*draft{}
	for key, d := range b.arrows { // any order
		if b.boxes[key.from].Kind == Source {
			traffic[key.from] = append(traffic[key.from], d)
		} else if b.boxes[key.to].Kind == Sink {
			traffic[key.to] = append(traffic[key.to], d)
		}
	}
	for _, c := range b.snapshot.Connectors {
		if c.System == nil || c.Query != nil {
			continue
		}
		// A database that is read and written has two boxes, so that the map runs from left to right.
		connector := b.boxes[connectorID(c.Name)]
		system := b.add(Box{ID: "external:" + string(connector.Kind) + ":" + c.System.ID, Kind: External,
			Name: cmp.Or(c.System.Name, c.System.Product), Detail: c.System.Product})
		from, to := system.ID, connector.ID
		if connector.Kind == Sink {
			from, to = to, from
		}
		d := b.arrow(from, to)
		for _, topic := range traffic[connector.ID] {
			d.count(topic.records, topic.bytes, topic.last)
			d.uncounted = d.uncounted || topic.uncounted
		}
	}
}

func (d *draft) count(records, bytes float64, last time.Time) {
	d.records += records
	d.bytes += bytes
	if last.After(d.last) {
		d.last = last
	}
}

// boxOf returns the id of the box that shows the problems of a subject.
func (b *builder) boxOf(s diagnose.Subject) string {
	switch s.Kind {
	case "topic":
		return b.topics[s.Name]
	case "group":
		return cmp.Or(b.groups[s.Name], groupID(s.Name))
	case "connector":
		return connectorID(s.Name)
	case "link":
		return linkID(s.Name)
	}
	return ""
}

func (b *builder) addProblems(problems []diagnose.Problem) {
	for _, severity := range []diagnose.Severity{diagnose.Critical, diagnose.Warning} {
		for _, p := range problems {
			if box := b.boxes[b.boxOf(p.Subject)]; box != nil && p.Severity == severity {
				box.Problems = append(box.Problems, BoxProblem{p.Severity, p.Sentence})
			}
		}
	}
}

func (b *builder) finish() Map {
	m := Map{Boxes: []Box{}, Arrows: []Arrow{}, Incomplete: b.incomplete()}
	for _, id := range slices.Sorted(maps.Keys(b.boxes)) {
		m.Boxes = append(m.Boxes, *b.boxes[id])
	}
	for _, d := range b.arrows { // any order
		if b.facts.countsClients() && !d.uncounted {
			d.Records, d.Bytes = rounded(d.records), rounded(d.bytes)
		} else if d.committed >= 0 {
			d.Records = rounded(d.committed)
		}
		d.LastUsed, d.Clients = knownTime(d.last), d.clients.list()
		m.Arrows = append(m.Arrows, d.Arrow)
	}
	slices.SortFunc(m.Arrows, compareArrows)
	return m
}

func compareArrows(a, b Arrow) int {
	return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
}

func known[N int64 | float64](n N) *N {
	if n < 0 {
		return nil
	}
	return &n
}

func rounded(rate float64) *float64 { return new(math.Round(rate*100) / 100) }

func knownTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return new(t.UTC().Truncate(time.Second))
}
