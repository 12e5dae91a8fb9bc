package main

import (
	"syscall"
	"time"

	"github.com/gregorhq/gregor/test/harness/network"
)

// absence is a fault after which an instance comes back with its memory, and finds that others have had its tasks.
type absence struct {
	name   string
	inject func(d *testRun, i int, away time.Duration) error
}

var absences = []absence{
	{"paused", (*testRun).pause},
	{"cut off", (*testRun).cutOff},
	{"cut off, with packets that arrive late", func(d *testRun, i int, away time.Duration) error {
		d.network.Set(d.hosts[i], d.brokerHost, network.Link{Delay: away - commitInterval})
		time.Sleep(commitInterval / 2)
		return d.cutOff(i, away)
	}},
}

const (
	minAbsence = 12 * time.Second // the session lasts 8 s
	// calmTime lets an owner finish one commit after a former owner's return. If it died before, a stale row could stay.
	calmTime = 3 * commitInterval
)

// injectAbsence first slows the instance's commits down, so that the absence often begins within one.
func (d *testRun) injectAbsence(a absence, i int, away time.Duration) error {
	d.network.Set(d.brokerHost, d.hosts[i], network.Link{Delay: commitInterval / 3})
	time.Sleep(commitInterval + time.Duration(d.random.Int64N(int64(2*commitInterval))))
	err := a.inject(d, i, away)
	d.network.Heal()
	time.Sleep(calmTime)
	return err
}

func (d *testRun) pause(i int, away time.Duration) error {
	if err := d.instances[i].Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	time.Sleep(away)
	return d.instances[i].Signal(syscall.SIGCONT)
}

func (d *testRun) cutOff(i int, away time.Duration) error {
	d.network.Isolate(d.hosts[i])
	time.Sleep(away)
	return nil
}
