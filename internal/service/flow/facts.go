package flow

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// patience limits each of the questions of Gather.
const patience = 5 * time.Second

// Facts is what a map needs besides a snapshot.
type Facts struct {
	Uses         admin.Uses
	Applications []streamsapp.Summary
	// QueueDeadLetters has the dead letter topics of share groups.
	QueueDeadLetters map[string]string

	// The reasons why the fields above are incomplete.
	usesFailure, applicationsFailure, queuesFailure string
	// allNodesMissing is set if no node has reported its clients.
	allNodesMissing bool
}

// ListApplications finds the stream applications in a snapshot.
type ListApplications func(context.Context, *kgo.Client, *diagnose.Snapshot) ([]streamsapp.Summary, error)

// Gather asks the cluster for the facts. What it cannot find out ends up in Map.Incomplete.
func Gather(ctx context.Context, client *kgo.Client, s *diagnose.Snapshot, list ListApplications) (f Facts) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	brokers := admin.New(client, patience)
	var all sync.WaitGroup
	all.Go(func() {
		var err error
		f.Uses, err = brokers.Nodes.TopicUse(ctx)
		f.usesFailure = reason(err)
		f.allNodesMissing = len(f.Uses.Missing) >= len(s.Nodes)
	})
	all.Go(func() {
		var err error
		f.Applications, err = list(ctx, client, s)
		f.applicationsFailure = reason(err)
	})
	all.Go(func() {
		var err error
		f.QueueDeadLetters, err = brokers.GroupConfigValues(ctx, config.DeadLetterTopic, queues(s))
		f.queuesFailure = reason(err)
	})
	all.Wait()
	return f
}

func reason(err error) string {
	if err == nil {
		return ""
	}
	return admin.Reason(err)
}

func queues(s *diagnose.Snapshot) (names []string) {
	for _, g := range s.Groups {
		if g.Type == admin.ShareType {
			names = append(names, g.Name)
		}
	}
	return names
}

// countsClients reports whether an arrow without clients has no traffic.
func (f Facts) countsClients() bool {
	return f.usesFailure == "" && !f.Uses.ClientsDenied && !f.allNodesMissing
}

func (b *builder) incomplete() []string {
	f, sentences := b.facts, []string{}
	say := func(format string, args ...any) { sentences = append(sentences, fmt.Sprintf(format, args...)) }
	switch {
	case f.usesFailure != "":
		say("Clients and their rates are missing: %s.", f.usesFailure)
	case f.Uses.ClientsDenied:
		say("Clients, connectors and links are hidden: you need the Describe permission on the cluster.")
	case f.allNodesMissing && len(f.Uses.Missing) > 0:
		say("Clients and their rates are missing: %s.", f.Uses.Missing[0].Reason)
	default:
		for _, node := range f.Uses.Missing {
			say("The clients of node %d are missing, so rates can be too low: %s.", node.Node, node.Reason)
		}
		if f.Uses.Forgotten {
			say("A node has more clients than it can keep track of, so the quietest are missing.")
		}
		if at := b.lastRestart(); !at.IsZero() {
			say("A node restarted %s ago, so clients that have been quiet since then may be missing.", diagnose.Duration(time.Since(at)))
		}
		if len(b.crowded) > 0 {
			say("A reader of %s may be missing, because it has the same default client id as a group. Give each program its own client.id.",
				diagnose.Names(slices.Compact(b.crowded)))
		}
	}
	if f.applicationsFailure != "" {
		say("Some applications are shown as groups, or without all of their topics: %s.", f.applicationsFailure)
	}
	if f.queuesFailure != "" {
		say("The dead letters of queues may be missing: %s.", f.queuesFailure)
	}
	for _, u := range b.snapshot.NotChecked.Of(diagnose.PartCluster, diagnose.PartTopics, diagnose.PartGroups, diagnose.PartConnectors) {
		if u.Why != diagnose.NeedsDescribe || !f.Uses.ClientsDenied {
			say("Not checked: %s.", u)
		}
	}
	return sentences
}

// lastRestart returns when a node last forgot the clients of a topic on the map.
func (b *builder) lastRestart() (last time.Time) {
	for topic := range b.topics { // any order
		if at := b.facts.Uses.Topics[topic].Restarted; at.After(last) {
			last = at
		}
	}
	return last
}
