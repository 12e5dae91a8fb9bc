package streams

import (
	"fmt"
)

// Split routes each record to the first branch whose predicate returns true (KStream.split). Add branches with
// [BranchedStream.Branch] and, for all other records, [BranchedStream.DefaultBranch]. Records that match no branch are
// dropped.
func (s *Stream[K, V]) Split(opts ...Option) *BranchedStream[K, V] {
	given := optionsOf(opts).name
	p := &BranchedStream[K, V]{s: s, name: s.b.nodeName(given, "KSTREAM-BRANCH-")}
	p.node = addNode(s.b, p.name, []*node{s.node}, nil, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		nulls := nullsOf[V]()
		return func(r *rec[K, V]) { p.route(r, out, nulls) }
	})
	return p
}

// A BranchedStream is a stream that is being split into branches (Java's BranchedKStream).
type BranchedStream[K, V any] struct {
	s        *Stream[K, V]
	name     string
	node     *node
	branches []branch[K, V]
}

type branch[K, V any] struct {
	name  string
	takes func(K, V) bool // nil if the branch takes all records, including those with a null value
}

func (p *BranchedStream[K, V]) route(r *rec[K, V], out *forwarder[K, V], nulls nulls[V]) {
	for _, b := range p.branches {
		if b.takes == nil || nulls.canShow(r.value) && b.takes(r.key.v, r.value.v) {
			must(out.forwardTo(b.name, r))
			return
		}
	}
}

// Branch returns the stream of records for which f returns true and that match no earlier branch. The branch's node in
// the topology is named after the split, with a suffix: the name given with [WithName], or else the branch number.
func (p *BranchedStream[K, V]) Branch(f func(K, V) bool, opts ...Option) *Stream[K, V] {
	return p.branch(optionsOf(opts).name, fmt.Sprint(len(p.branches)+1), f)
}

// DefaultBranch returns the stream of records that match no other branch. It must be the last branch.
func (p *BranchedStream[K, V]) DefaultBranch(opts ...Option) *Stream[K, V] {
	return p.branch(optionsOf(opts).name, "0", nil)
}

func (p *BranchedStream[K, V]) branch(given, numbered string, f func(K, V) bool) *Stream[K, V] {
	if n := len(p.branches); n > 0 && p.branches[n-1].takes == nil {
		p.s.b.fail("%s: cannot add a branch after the default branch", p.name)
	}
	suffix := p.s.b.nodeName(given, "KSTREAM-BRANCHCHILD-") // consumes a name index, as in Java
	if given == "" {
		suffix = numbered
	}
	name := p.name + suffix
	p.branches = append(p.branches, branch[K, V]{name, f})
	n := addNode(p.s.b, name, []*node{p.node}, nil, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		return out.forward
	})
	return &Stream[K, V]{b: p.s.b, node: n, keys: p.s.keys, values: p.s.values, rekeyed: p.s.rekeyed}
}
