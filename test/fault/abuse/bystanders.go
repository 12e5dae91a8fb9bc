package main

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"
)

// bystander is a well-behaved client that repeats one step during an attack. No request of it may fail, or take longer
// than burstPause.
type bystander struct {
	name     string
	interval time.Duration // from the start of one step to the start of the next
	// step sends one or more requests, and returns the latency of the slowest.
	step    func(ctx context.Context) (time.Duration, error)
	close   func()
	summary func() string // adds to the report; may be nil

	steps   int
	slowest time.Duration
	err     error // ends the bystander
}

// newBystander creates a bystander's topic and connections.
type newBystander func(ctx context.Context, n *node, t *target) (*bystander, error)

func (b *bystander) run(ctx context.Context, stopped <-chan struct{}) {
	ticker := time.NewTicker(b.interval)
	defer ticker.Stop()
	for {
		latency, err := b.step(ctx)
		b.slowest = max(b.slowest, latency)
		if err != nil {
			b.err = err
			return
		}
		b.steps++
		select {
		case <-stopped:
			return
		case <-ticker.C:
		}
	}
}

// bystanders are all bystanders of an attack. Their results are valid after stop.
type bystanders struct {
	all     []*bystander
	stopped chan struct{}
	running sync.WaitGroup
}

func connectBystanders(ctx context.Context, a attack, n *node, t *target) (*bystanders, error) {
	s := &bystanders{stopped: make(chan struct{})}
	for _, connect := range a.bystanders {
		b, err := connect(ctx, n, t)
		if err != nil {
			s.close()
			return nil, fmt.Errorf("prepare a bystander: %w", err)
		}
		s.all = append(s.all, b)
	}
	return s, nil
}

func (s *bystanders) start(ctx context.Context) {
	for _, b := range s.all {
		s.running.Go(func() { b.run(ctx, s.stopped) })
	}
}

// stop waits for the steps that have begun.
func (s *bystanders) stop() {
	close(s.stopped)
	s.running.Wait()
}

func (s *bystanders) close() {
	for _, b := range s.all {
		b.close()
	}
}

func (s *bystanders) report(attack string) {
	for _, b := range s.all {
		line := fmt.Sprintf("%s: %s: slowest request %v in %d rounds", attack, b.name, b.slowest.Round(time.Millisecond), b.steps)
		if b.summary != nil {
			line += "; " + b.summary()
		}
		fmt.Fprintln(os.Stderr, line)
	}
}

// delays describes the bystanders that had to wait for too long.
func (s *bystanders) delays() (harm []string) {
	for _, b := range s.all {
		if b.slowest > burstPause {
			harm = append(harm, fmt.Sprintf("a request of the %s took %v, want at most %v", b.name, b.slowest.Round(time.Millisecond), burstPause))
		}
	}
	return harm
}

// failures describes the bystanders that got an error.
func (s *bystanders) failures() (harm []string) {
	for _, b := range s.all {
		if b.err != nil {
			harm = append(harm, fmt.Sprintf("the %s failed: %v", b.name, b.err))
		}
	}
	return harm
}
