package streamsapp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

const (
	// timeout limits the questions about the groups, and then the reading of the manifests.
	timeout = 3 * time.Second
	// parallelReads is how many manifests are read at once.
	parallelReads = 16
)

var errNoAnswer = errors.New("its coordinator has not answered")

// List returns the applications in a snapshot, by name. With an error, it still returns what it has found out.
func List(ctx context.Context, client *kgo.Client, s *diagnose.Snapshot) ([]Summary, error) {
	found := new(Cache).Find(ctx, client, s)
	return found.Summaries(), found.Err
}

// Found has the applications of one snapshot. It must not be changed.
type Found struct {
	Applications map[string]*Application // by name
	Owners       map[string]*Application // by internal topic
	Err          error                   // the first reason why something may be missing; it names a group or a topic
}

// Summaries returns the applications by name.
func (f *Found) Summaries() []Summary {
	summaries := make([]Summary, 0, len(f.Applications))
	for _, name := range slices.Sorted(maps.Keys(f.Applications)) {
		summaries = append(summaries, f.Applications[name].Summary)
	}
	return summaries
}

// Cache finds the applications in a series of snapshots. It examines each snapshot once, reads a manifest again only when
// its topic has changed, and asks only once about a group without members. The zero value is ready for concurrent use.
type Cache struct {
	mu        sync.Mutex
	time      time.Time // of the snapshot
	found     *Found
	groups    map[string]*groupFacts
	manifests map[string]*published // by application

	backgroundMu sync.Mutex
	background   *backgroundRun // the latest
}

// published is the content of a manifest's topic.
type published struct {
	topicID  string
	end      int64
	manifest manifest.Manifest
	err      error
	isFinal  bool // reading the same records again would not help
}

// Find returns the applications in a snapshot. All calls must pass snapshots and
// clients with the same permissions.
func (c *Cache) Find(ctx context.Context, client *kgo.Client, s *diagnose.Snapshot) *Found {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.found != nil && s.Time.Equal(c.time) {
		return c.found
	}
	asking, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c.groups = examineGroups(asking, client, s, c.groups)
	c.manifests = readManifests(ctx, admin.New(client, timeout), s, c.manifests)
	found := assemble(s, c.groups, c.manifests)
	if ctx.Err() == nil { // or else the caller has given up, which is no answer for others
		c.time, c.found = s.Time, found
	}
	return found
}

func readManifests(ctx context.Context, client *admin.Client, s *diagnose.Snapshot, before map[string]*published) map[string]*published {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	all, turns := map[string]*published{}, make(chan struct{}, parallelReads)
	var readers sync.WaitGroup
	for i := range s.Topics {
		t := &s.Topics[i]
		name, found := strings.CutSuffix(t.Name, manifest.TopicSuffix)
		if !found || name == "" || len(t.Partitions) == 0 {
			continue
		}
		p := &published{topicID: t.ID, end: t.Partitions[0].End}
		if old := before[name]; old != nil && old.topicID == t.ID {
			p.manifest = old.manifest // for as long as no newer one can be read
			if old.isFinal && (old.end == p.end || p.end == diagnose.Unknown) {
				p = old
			}
		}
		all[name] = p
		switch {
		case p.isFinal:
		case t.Partitions[0].Leader == diagnose.Unknown:
			p.err = kerr.LeaderNotAvailable
		default:
			turns <- struct{}{}
			readers.Go(func() {
				p.read(ctx, client, t.Name)
				<-turns
			})
		}
	}
	readers.Wait()
	return all
}

func (p *published) read(ctx context.Context, client *admin.Client, topic string) {
	last, err := LastRecords(ctx, client, topic)
	if p.err, p.isFinal = err, err == nil; err != nil {
		return
	}
	p.manifest = manifest.Manifest{}
	r := last[manifest.Key]
	if r == nil || r.Value == nil {
		r = last[manifest.StatelessKey]
	}
	if r == nil || r.Value == nil {
		return
	}
	m, err := manifest.Parse(r.Value)
	if p.err = err; err == nil {
		p.manifest = m
	}
}

func assemble(s *diagnose.Snapshot, groups map[string]*groupFacts, manifests map[string]*published) *Found {
	found := &Found{Applications: map[string]*Application{}, Owners: map[string]*Application{}}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		f := groups[name]
		if f.isApplication {
			found.Applications[name] = newApplication(name, s.Group(name), f, manifests[name])
		}
		if f.err != nil && found.Err == nil {
			found.Err = fmt.Errorf("describe group %q: %w", name, admin.Explain(f.err, ""))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(manifests)) {
		p := manifests[name]
		if found.Applications[name] == nil {
			found.Applications[name] = newApplication(name, s.Group(name), groups[name], p)
		}
		if p.err != nil {
			found.Err = cmp.Or(found.Err, fmt.Errorf("read the manifest of application %q: %w", name, admin.Explain(p.err, "")))
		}
	}
	attribute(s, found.Applications)
	for _, name := range slices.Sorted(maps.Keys(found.Applications)) {
		a := found.Applications[name]
		a.summarize(s)
		for _, topic := range a.Internal {
			found.Owners[topic] = a
		}
	}
	return found
}

// FindWithin is like Find, but examines the snapshot in the background. If that takes longer than patience, counted from its
// start, it returns the applications of an earlier snapshot.
func (c *Cache) FindWithin(ctx context.Context, client *kgo.Client, s *diagnose.Snapshot, patience time.Duration) *Found {
	c.backgroundMu.Lock()
	run := c.background
	if run == nil || run.isDone() && run.snapshot.Before(s.Time) {
		run = &backgroundRun{snapshot: s.Time, started: time.Now(), done: make(chan struct{}), earlier: run.result()}
		c.background = run
		go func() {
			run.found = c.Find(ctx, client, s)
			close(run.done)
		}()
	}
	c.backgroundMu.Unlock()
	select {
	case <-run.done:
	case <-time.After(patience - time.Since(run.started)):
	}
	return run.result()
}

// backgroundRun is the examination of one snapshot.
type backgroundRun struct {
	snapshot, started time.Time
	done              chan struct{}
	found, earlier    *Found
}

func (r *backgroundRun) isDone() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// result returns the newest applications that are known. r may be nil.
func (r *backgroundRun) result() *Found {
	switch {
	case r == nil:
		return &Found{Err: errors.New("the applications are still being examined")}
	case r.isDone():
		return r.found
	}
	return r.earlier
}
