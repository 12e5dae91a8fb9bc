package streams

import "slices"

// This file finds the repartition topics across which time has to travel. app_watermark.go explains why.

// markAwaitedSources sets feeders, holdback and awaited on the sources of repartition topics.
func (t *Topology) markAwaitedSources() {
	for g, group := range t.subtopologies {
		for _, n := range group.nodes {
			n.subtopology = g
		}
	}
	for _, n := range t.nodes { // each node comes after its parents and its writer
		for _, p := range n.parents {
			n.holdback, n.windowSize = max(n.holdback, p.holdback), max(n.windowSize, p.windowSize)
			n.followsProcessor = n.followsProcessor || p.followsProcessor || p.choosesKeys
		}
		if n.writer != nil {
			n.feeders, n.holdback = sourcesOf(n.writer), n.writer.holdback
		}
		if n.waitsForWindows {
			n.holdback += n.windowSize
		}
		n.holdback += n.delay
	}
	for _, n := range t.nodes {
		if n.writer != nil && t.usesTime(n.subtopology) {
			t.await(n)
		}
	}
}

// await marks a source and the repartition topics before it. A task cannot wait for records that it has to write itself,
// as in a foreign-key join.
func (t *Topology) await(source *node) {
	source.awaited = !t.reaches(source.subtopology, source.writer.subtopology)
	for _, f := range source.feeders {
		if f.writer != nil && source.awaited {
			t.await(f)
		}
	}
}

// usesTime reports whether the results of a subtopology depend on its time, or on the order of its inputs.
func (t *Topology) usesTime(subtopology int) bool {
	return slices.ContainsFunc(t.subtopologies[subtopology].nodes, func(n *node) bool {
		expires := slices.ContainsFunc(n.stores, func(name string) bool { return t.stores[name].windowed || t.stores[name].versioned })
		mayPunctuate := n.choosesKeys
		return expires || mayPunctuate || n.hasGrace || n.delay > 0 || n.waitsForWindows || n.looksUp
	})
}

// reaches reports whether one subtopology is the other, or writes to it through any number of repartition topics.
func (t *Topology) reaches(from, to int) bool {
	found := []int{from}
	for i := 0; i < len(found); i++ {
		for _, n := range t.nodes {
			if n.writer != nil && n.writer.subtopology == found[i] && !slices.Contains(found, n.subtopology) {
				found = append(found, n.subtopology)
			}
		}
	}
	return slices.Contains(found, to)
}

// timePlan says which tasks wait for which, given the partitions of a layout.
type timePlan struct {
	layout     *topicLayout
	partitions map[*node][]partition // of each source
	awaited    []*node               // the sources whose tasks wait for those upstream
	inputs     []partition           // all that the group reads
	// readers has, for each subtopology that reads only external topics, the awaited sources that its records reach.
	readers map[int][]*node
}

func (t *Topology) planTime(d *topicLayout, c Config) *timePlan {
	plan := &timePlan{layout: d, partitions: map[*node][]partition{}, readers: map[int][]*node{}}
	readsRepartition := map[int]bool{}
	for _, n := range t.nodes {
		if n.kind != sourceNode || n.global {
			continue
		}
		for _, topic := range d.topicsOf(n, c) {
			for number := range d.partitions[topic] {
				plan.partitions[n] = append(plan.partitions[n], partition{topic, number})
			}
		}
		plan.inputs = append(plan.inputs, plan.partitions[n]...)
		readsRepartition[n.subtopology] = readsRepartition[n.subtopology] || n.internal
	}
	if c.IgnoreUpstreamTime || c.MaxTaskIdle < 0 {
		return plan
	}
	for _, n := range t.nodes {
		meetsOtherInputs := len(d.topics[n.subtopology]) > 1
		if n.awaited && (meetsOtherInputs || plan.isInterleaved(n)) {
			plan.awaited = append(plan.awaited, n)
		}
	}
	for _, n := range plan.awaited {
		for _, origin := range originsOfSource(n) {
			if g := origin.subtopology; !readsRepartition[g] && !slices.Contains(plan.readers[g], n) {
				plan.readers[g] = append(plan.readers[g], n)
			}
		}
	}
	return plan
}

// isInterleaved reports whether a partition of a repartition topic has the records of several upstream tasks.
func (p *timePlan) isInterleaved(source *node) bool {
	return slices.ContainsFunc(source.feeders, func(f *node) bool {
		hasSeveralTasks := slices.ContainsFunc(p.partitions[f], func(in partition) bool { return in.number > 0 })
		return hasSeveralTasks || p.isInterleaved(f)
	})
}

// needsHorizon reports whether the tasks of a subtopology hold their time back. If each input has only one writer, it is
// enough to wait for them. The same records are then late in every run, and in Java.
func (p *timePlan) needsHorizon(subtopology int) bool {
	return slices.ContainsFunc(p.awaited, func(n *node) bool { return n.subtopology == subtopology && p.isInterleaved(n) })
}

// originsOfSource returns the sources of external topics whose records reach a source, once for each way there.
func originsOfSource(source *node) (origins []*node) {
	if source.writer == nil {
		return []*node{source}
	}
	for _, f := range source.feeders {
		origins = append(origins, originsOfSource(f)...)
	}
	return origins
}
