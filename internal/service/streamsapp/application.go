package streamsapp

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// The languages of applications.
const (
	Go   = "Go"
	Java = "Java"
)

// Application is all that the cluster knows about an application. It must not be changed.
type Application struct {
	Summary
	Instances []Instance
	Stores    []manifest.Store // by name. Without a manifest, only those with a changelog are known, and Kind is empty.
	// Topology is that of the running instances, or else of the last start. It is nil if they have published none.
	Topology *manifest.Topology
	// GroupError says why Instances is empty although the group has members, and ManifestError why the manifest was not read.
	GroupError, ManifestError error

	manifest manifest.Manifest
	topics   Topics
	windowed map[string]bool // the changelogs of stores with windows or sessions
	reads    map[string]bool // the topics in which the group has offsets, or that its members read
}

// newApplication collects what an application declares. Its group may have expired, and it need not have a manifest.
func newApplication(name string, g *diagnose.Group, f *groupFacts, p *published) *Application {
	f = cmp.Or(f, &groupFacts{})
	a := &Application{Summary: Summary{Name: name, Language: f.language}, Instances: f.instances, GroupError: f.err,
		topics: TopicsOfGroup(f.topology), reads: map[string]bool{}}
	if g != nil {
		for topic := range g.Topics() {
			a.reads[topic] = true
		}
	}
	hasMovedToJava := f.language == Java
	if p == nil || hasMovedToJava {
		return a
	}
	a.Language, a.manifest, a.ManifestError = Go, p.manifest, p.err
	a.Topology = currentTopology(p.manifest.Topologies, a.Instances)
	if p.manifest.Version > 0 {
		listed := TopicsOfManifest(p.manifest, a.topics.Inputs)
		a.topics.Complete = true
		maps.Copy(a.topics.Inputs, listed.Inputs)
		maps.Copy(a.topics.Internal, listed.Internal)
	}
	for topic := range p.manifest.Globals {
		a.topics.Inputs[topic] = true
	}
	for _, n := range cmp.Or(a.Topology, &manifest.Topology{}).Nodes {
		for _, topic := range n.Topics {
			a.topics.Inputs[topic] = a.topics.Inputs[topic] || n.Kind == "source"
		}
	}
	return a
}

func currentTopology(topologies []manifest.Topology, instances []Instance) *manifest.Topology {
	noneIsKnown := !slices.ContainsFunc(instances, func(in Instance) bool { return !in.isJoining })
	for i, t := range slices.Backward(topologies) {
		if noneIsKnown || slices.ContainsFunc(instances, func(in Instance) bool { return in.Topology == t.ID }) {
			return &topologies[i]
		}
	}
	return nil
}

// summarize fills in the lists, once each topic has its owner.
func (a *Application) summarize(s *diagnose.Snapshot) {
	inputs := a.topics.Inputs
	if !a.topics.Complete || a.manifest.Inputs == nil && a.Language == Go {
		maps.Copy(inputs, a.reads)
	}
	for _, topic := range slices.Sorted(maps.Keys(inputs)) {
		if inputs[topic] && !a.topics.Internal[topic] {
			a.Inputs = append(a.Inputs, topic)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(a.topics.Internal)) {
		if s.Topic(topic) != nil {
			a.Internal = append(a.Internal, topic)
		}
	}
	if t := a.Topology; t != nil {
		a.Outputs = t.Outputs
		if t.DeadLetters != "" {
			a.DeadLetters = []string{t.DeadLetters}
		}
	}
	hasState := len(a.Internal) > 0
	if a.Language == "" && hasState { // with state, a Go application has a manifest
		a.Language = Java
	}
	a.Stores, a.windowed = a.stores(), map[string]bool{}
	for _, store := range a.Stores {
		switch cmp.Or(store.Kind, KindByConfig(s.Topic(store.Changelog))) {
		case "window store", "session store", "join store", windowedByConfig:
			a.windowed[store.Changelog] = true
		}
	}
}

func (a *Application) stores() (stores []manifest.Store) {
	if a.Topology != nil {
		return a.Topology.Stores
	}
	for name, state := range a.manifest.Stores {
		stores = append(stores, manifest.Store{Name: name, Kind: state.Kind, Windows: state.Windows, Changelog: state.Topic})
	}
	if a.manifest.Version == 0 {
		for _, topic := range a.Internal {
			if kind, _ := ParseName(a.Name, topic); kind == Changelog && !manifest.IsJournal(topic) {
				stores = append(stores, manifest.Store{Name: topic[len(a.Name)+1 : len(topic)-len("-changelog")], Changelog: topic})
			}
		}
	}
	slices.SortFunc(stores, func(x, y manifest.Store) int { return cmp.Compare(x.Name, y.Name) })
	return stores
}
