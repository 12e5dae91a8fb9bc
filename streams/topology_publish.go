package streams

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/manifest"
)

// maxPublishedBytes limits the JSON of a topology's nodes, so that the manifest fits in a record.
const maxPublishedBytes = 64 << 10

var nodeKinds = map[kind]string{sourceNode: "source", processorNode: "processor", sinkNode: "sink"}

// published describes the topology with the names that its topics have in the cluster.
func (t *Topology) published(c Config) manifest.Topology {
	p := manifest.Topology{DeadLetters: c.Errors.DeadLetterTopic, WindowKeys: map[string]manifest.WindowKey{}}
	p.Outputs, p.ChoosesOutputs = t.fixedOutputs()
	slices.Sort(p.Outputs)
	p.Outputs = slices.Compact(p.Outputs)
	for i, g := range t.subtopologies {
		for _, n := range g.nodes {
			p.Nodes = append(p.Nodes, publishedNode(n, i, c))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(t.stores)) {
		s := t.stores[name]
		store := manifest.Store{Name: name, Kind: s.format.Kind, Windows: s.format.Windows, Changelog: s.changelog, Global: s.global}
		if s.logged && !s.global && s.changelog == "" {
			store.Changelog = c.topic(name+"-changelog", true)
			if key, found := windowKeyOf(s.format, s.windowSize); found {
				p.WindowKeys[store.Changelog] = key
			}
		}
		p.Stores = append(p.Stores, store)
	}
	for _, r := range t.repartitions {
		if key, found := windowKeyOf(r.format, 0); found {
			p.WindowKeys[c.topic(r.name, true)] = key
		}
	}
	text, _ := json.Marshal(p) // it has only plain fields
	digest := sha256.Sum256(text)
	if p.ID = hex.EncodeToString(digest[:8]); len(text) > maxPublishedBytes {
		p.Nodes = nil
	}
	for i, described := range p.Nodes { // after the digest, so that a topology has the same id in all releases
		p.Nodes[i].Filter = slices.ContainsFunc(t.nodes, func(n *node) bool { return n.isFilter && n.name == described.Name })
	}
	return p
}

func publishedNode(n *node, subtopology int, c Config) manifest.Node {
	p := manifest.Node{Name: n.name, Kind: nodeKinds[n.kind], Subtopology: subtopology, Stores: slices.Sorted(slices.Values(n.stores))}
	for _, topic := range n.topics {
		p.Topics = append(p.Topics, c.topic(topic, n.internal))
	}
	if topic, fixed := strings.CutPrefix(n.target, "topic: "); fixed {
		p.Topics = []string{c.topic(topic, n.internal)}
	}
	if n.pattern != nil {
		p.Pattern = n.pattern.String()
	}
	for _, child := range byName(n.children) {
		p.Next = append(p.Next, child.name)
	}
	p.Stores, p.Next = slices.Compact(p.Stores), slices.Compact(p.Next)
	return p
}

// windowKeyOf returns the window at the end of the keys in a changelog or a repartition topic. size is that of a store's windows.
func windowKeyOf(f stateFormat, size int64) (key manifest.WindowKey, found bool) {
	switch f.Kind {
	case "window store", "join store":
		key = manifest.WindowKey{Layout: manifest.StartSequence, Size: size}
	case "session store":
		key = manifest.WindowKey{Layout: manifest.EndStart}
	case "join buffer", "subscription store": // their changelogs have other fields around the key
	default:
		if keys, ok := f.Key.Serde.(interface{ windowKey() manifest.WindowKey }); ok {
			key = keys.windowKey()
		}
	}
	if key.Size >= maxRetention {
		key.Size = 0
	}
	return key, key.Layout != ""
}
