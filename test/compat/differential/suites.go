package main

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// suite is one way to generate and compare requests. Each suite gets new nodes.
type suite struct {
	name  string
	share int // the suite's share of the running time, relative to the other suites
	test  func(*runner) (found int, err error)
}

var suites = []suite{
	{"requests", 7, (*runner).testRequests},
	{"batches", 2, (*runner).testBatches},
	{"transactions", 1, (*runner).testTransactions},
	{"consumer-groups", 1, (*runner).testConsumerGroups},
	{"streams-groups", 1, (*runner).testStreamsGroups},
	{"share-groups", 1, func(r *runner) (int, error) { return r.playSequences(r.playShareGroup), nil }},
	{"share-state", 1, (*runner).testShareState},
	{"telemetry", 1, func(r *runner) (int, error) { return r.playSequences(r.playTelemetry), nil }},
	{"log-dirs", 1, func(r *runner) (int, error) { return r.playSequences(r.playLogDirs), nil }},
}

// chooseSuites returns the suites that the flags select, and the sum of their shares.
func chooseSuites() (chosen []suite, shares int, err error) {
	names := *suiteNames
	if names == "" && *only != "" {
		names = suites[0].name
	}
	for _, s := range suites {
		if names == "" || slices.Contains(strings.Split(names, ","), s.name) {
			chosen, shares = append(chosen, s), shares+s.share
		}
	}
	if names != "" && len(chosen) != len(strings.Split(names, ",")) {
		return nil, 0, fmt.Errorf("invalid -suites %q: test/compat/differential/README.md lists the names", names)
	}
	return chosen, shares, nil
}

// runSuite starts both systems, and compares them for the given time.
func (r *runner) runSuite(s suite, d time.Duration, covered *coverage) (found int, err error) {
	fmt.Printf("\n##### %s, from seed %d\n", s.name, *seed)
	if r.gregor, err = startGregor(*gregor, filepath.Join(r.dir, "gregor")); err != nil {
		return 0, err
	}
	defer r.gregor.stop()
	if r.kafka, err = startKafka(*jars, filepath.Join(r.dir, "kafka")); err != nil {
		return 0, err
	}
	defer func() { r.kafka.stop() }()
	if err := covered.watch(r.gregor); err != nil {
		return 0, err
	}
	r.deadline = time.Now().Add(d)
	return s.test(r)
}

// coverage records how thoroughly the suites have exercised each API that Gregor advertises.
type coverage struct {
	advertised      map[int16]bool
	sent, succeeded map[int16]bool
}

// watch records the responses of a system from now on.
func (c *coverage) watch(s *system) error {
	response, err := s.call(kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return err
	}
	for _, k := range response.(*kmsg.ApiVersionsResponse).ApiKeys {
		c.advertised[k.ApiKey] = true
	}
	s.answered = func(response kmsg.Response) {
		key := response.Key()
		if c.sent[key] = true; c.succeeded[key] {
			return
		}
		c.succeeded[key] = true
		for path, value := range newState("", 0).fields(response) {
			if strings.HasSuffix(path, "ErrorCode") && value != "0" {
				c.succeeded[key] = false
			}
		}
	}
	return nil
}

func (c *coverage) print() {
	var unsent, failing []string
	for _, key := range slices.Sorted(maps.Keys(c.advertised)) {
		if !c.sent[key] {
			unsent = append(unsent, kmsg.NameForKey(key))
		} else if !c.succeeded[key] {
			failing = append(failing, kmsg.NameForKey(key))
		}
	}
	fmt.Printf("\nGregor advertises %d APIs.\n%d got no request: %s\n%d returned only errors: %s\n", len(c.advertised),
		len(unsent), strings.Join(unsent, " "), len(failing), strings.Join(failing, " "))
}
