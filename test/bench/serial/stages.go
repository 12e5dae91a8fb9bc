package main

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// scope says how many instances of a stage a node has.
type scope int

const (
	perNode     scope = iota // or for each log directory, of which these nodes have one
	perFollower              // one for each other node
	perFetcher               // one for each connection that replicates records
)

// stage is work that only one goroutine can do at a time. A sample belongs to it if the stack has one of the functions,
// and none of the exceptions. If one stage calls another, both are busy, and the sample belongs to both.
type stage struct {
	name      string
	scope     scope
	functions names
	except    names
}

var stages = []stage{
	// A round shares the copying of a large frame with idle cores. Without any, it does most of that itself.
	{name: "flusher's round", functions: names{"storage.(*round).run", "storage.(*round).complete"},
		except: names{"loop.(*sharedWork).Run"}},
	{name: "journal's pass", functions: names{"journal.(*Journal).step"}},
	{name: "checkpoints", functions: names{"storage.(*Directory).Checkpoint"}},
	{name: "writing the logs' tails", functions: names{"storage.(*tails).dropAll"}},
	{name: "fetch sessions' lock", functions: names{"replica.(*fetchSessions)."}, except: names{"replica.(*fetchSession)."}},
	{name: "follower: fetcher", scope: perFetcher, functions: names{"replica.(*fetcher).", "peer.(*connection).read"}},
	// The loads with replicas have no consumers, so all their fetches come from followers.
	{name: "leader: a fetcher's connection", scope: perFetcher,
		functions: names{"api.handleFetch", "server.(*sender).sendRange", "server.(*sender).copyRange"}},
	{name: "leader: a follower's progress", scope: perFollower, functions: names{"api.handleProgress"}},
}

// names are functions, each with the last part of its package's path. A name that ends in a dot stands for all methods of a type.
type names []string

func (n names) match(function string) bool {
	return slices.ContainsFunc(n, func(name string) bool {
		return function == name || strings.HasSuffix(name, ".") && strings.HasPrefix(function, name)
	})
}

func (s stage) includes(stack []string) bool {
	return slices.ContainsFunc(stack, s.functions.match) && !slices.ContainsFunc(stack, s.except.match)
}

// checkNames fails if a program lacks a function of a stage, which would then seem to cost nothing. Even a stripped Go
// program has the names of its functions, including the inlined ones, each followed by a zero byte.
func checkNames(program []byte, stages []stage) (err error) {
	for _, s := range stages {
		for _, name := range slices.Concat(s.functions, s.except) {
			symbol := "/" + name
			if !strings.HasSuffix(name, ".") {
				symbol += "\x00"
			}
			if !bytes.Contains(program, []byte(symbol)) {
				err = errors.Join(err, fmt.Errorf("the binary has no function %s; correct %q in test/bench/serial/stages.go", name, s.name))
			}
		}
	}
	return err
}
