package deploy

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

type partition = engine.Partition

// Layout describes a topology with its topics in the cluster.
type Layout struct {
	Manifest    manifest.Manifest // as it would be for an application without a past
	Topology    manifest.Topology // like Deployer.Published, but with the topics that the repartitions have got
	Stores      map[string]Store  // those of the manifest
	Sources     []string          // the topics that the group reads
	Repartition map[string]bool   // whether such a topic is a repartition topic
	FromEnd     map[string]bool   // whether it starts at its end if the group has no offset
	Patterns    []*regexp.Regexp
	Matched     []string            // the topics that these match
	IDs         map[string][16]byte // of the sources and changelogs, once they all exist
}

// Store says how a store gets its rows.
type Store struct {
	Inputs       []string // the external topics whose records reach it, sorted
	Repartitions []string // the topics on their way

	IsTable        bool // its rows are these records, with no other state in between
	IsOnlyLookedUp bool // the records of such a table do nothing but fill it
	OrdersRows     bool // it only decides which of a table's records is the newest

	Windowed, Versioned bool
	JavaConfig          map[string]*string // of its changelog
}

// Topics lays out a topology.
type Topics interface {
	// Repartitions returns the formats of the repartitions, by their names in the topology.
	Repartitions() map[string]manifest.State
	// Plan changes nothing in the cluster. It fails if the topology cannot run with the existing topics.
	Plan(existing kadm.TopicDetails, renames Renames) (*Layout, error)
	// Create creates the internal topics that the last plan lacks, and returns that plan with the ids.
	Create(ctx context.Context, existing kadm.TopicDetails) (*Layout, error)
}

// startsAtEnd reports whether an input skips the records that are older than the application.
func (l *Layout) startsAtEnd() bool {
	return slices.Contains(slices.Collect(maps.Values(l.FromEnd)), true)
}

func (l *Layout) matchesPattern(topic string) bool {
	return slices.ContainsFunc(l.Patterns, func(p *regexp.Regexp) bool { return p.MatchString(topic) })
}

// withIDs adds the ids of the topics to a manifest.
func (l *Layout) withIDs(m manifest.Manifest) manifest.Manifest {
	for _, states := range []map[string]stateFormat{m.Stores, m.Repartitions} {
		for name, f := range states {
			f.TopicID = ShortID(l.IDs[f.Topic])
			states[name] = f
		}
	}
	m.Inputs, m.Globals = l.Manifest.Inputs, l.Manifest.Globals
	return m
}

// Without returns the elements of the first list that are not in the second.
func Without(all, some []string) (rest []string) {
	for _, s := range all {
		if !slices.Contains(some, s) {
			rest = append(rest, s)
		}
	}
	return rest
}
