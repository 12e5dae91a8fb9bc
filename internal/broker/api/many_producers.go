package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file reports that the memory for idempotent producers runs out, and which clients fill it. It counts at the first
// batch of a producer, because the client may have got the id from another node.

const (
	maxProducerSources   = 64
	namedProducerSources = 3
	// forgottenLifetime is how long the node reports that it has forgotten a recent producer.
	forgottenLifetime = time.Hour

	producerRemedy = "Let the clients reuse their producers, or restart the node with more memory or a higher memory.budget.bytes."
)

// producerSource is a client that creates producers.
type producerSource struct {
	id      string // with its numbers folded
	host    string // of the latest producer
	created int64
}

// producerSources finds the clients that create the most producers, by the Space-Saving algorithm: in a full list, a new
// client takes over the lowest count. The counts are halved once per retry window, so that they describe the present.
type producerSources struct {
	mu     sync.Mutex
	all    []producerSource // highest count first
	halved time.Time
}

func (p *producerSources) add(id, host string, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if windows := now.Sub(p.halved) / storage.RetryWindow; windows > 0 {
		p.halved = now
		for i := range p.all {
			p.all[i].created >>= windows
		}
	}
	at := slices.IndexFunc(p.all, func(s producerSource) bool { return s.id == id })
	if at < 0 {
		if len(p.all) < maxProducerSources {
			p.all = append(p.all, producerSource{})
		}
		at = len(p.all) - 1
	}
	p.all[at] = producerSource{id, host, p.all[at].created + 1}
	slices.SortStableFunc(p.all, func(a, b producerSource) int { return cmp.Compare(b.created, a.created) })
}

// sentence names the busiest clients.
func (p *producerSources) sentence() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var names []string
	for _, s := range p.all[:min(len(p.all), namedProducerSources)] {
		if matters := s.created > p.all[0].created/10; matters {
			names = append(names, fmt.Sprintf("%q (last at %s)", s.id, s.host))
		}
	}
	if len(names) == 0 {
		return "No client has created a producer through this node since it started."
	}
	return "The most new producers on this node come from " + strings.Join(names, ", ") + "."
}

// noteProducer counts the producer of a batch, if it is new. The batch need not be valid.
func (s *session) noteProducer(clientID []byte, b record.Batch) {
	if len(b) < record.HeaderSize || b.BaseSequence() != 0 {
		return
	}
	id := b.Producer().ID
	if id < 0 || s.lastNewProducer != nil && *s.lastNewProducer == id {
		return
	}
	s.lastNewProducer = new(id)
	s.api.producerSources.add(wire.FoldClientID(clientText(string(clientID))), s.peer.RemoteHost, s.api.Runtime.Now())
}

func (a *API) producerLimit() wire.Limit {
	pool := a.Replicas.Directory().ProducerMemory()
	return wire.Limit{Name: "producer_memory", What: "memory for idempotent producers", Used: pool.Used(), Max: pool.Limit(), Bytes: true,
		Effect: "At the limit, partitions forget recent producers, and can store their retries twice. " + a.producerSources.sentence(),
		Remedy: producerRemedy}
}

func (a *API) forgottenProducers() []wire.HostProblem {
	forgotten := a.Replicas.Directories().ForgottenProducers()
	if forgotten.Recent == 0 || a.Runtime.Now().Sub(forgotten.LastRecent) > forgottenLifetime {
		return nil
	}
	return []wire.HostProblem{{Kind: "producers_forgotten", State: "can store retries twice", Detail: "because it has forgotten recent producers",
		Cause: fmt.Sprintf("Idempotent producers have filled their 5%% of memory.budget.bytes. Partitions have forgotten a recent one "+
			"%d times, last at %s. %s", forgotten.Recent, forgotten.LastRecent.UTC().Format(time.RFC3339), a.producerSources.sentence()),
		Remedy: producerRemedy}}
}
