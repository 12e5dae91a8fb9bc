package child

import (
	"context"
	"time"
)

const (
	// probeKind is the kind of connection that only asks whether a child answers.
	probeKind = 'p'
	// probeTime is the default time between two probes, and the time that each may take.
	probeTime = 5 * time.Second
	// maxMissedProbes counts probes instead of time, so that a pause of the whole machine does not end a child.
	maxMissedProbes = 6
)

// watch kills a process that has stopped answering, for example because it is frozen. Its jobs would otherwise count as
// running for ever. They restart as after any kill.
func (p *Pool) watch(m *member) {
	ticker := time.NewTicker(p.probeTime)
	defer ticker.Stop()
	for missed := 0; missed < maxMissedProbes; {
		select {
		case <-m.link.closed.Done():
			return
		case <-ticker.C:
		}
		if m.link.isSilent(p.probeTime) {
			missed++
		} else {
			missed = 0
		}
	}
	p.options.Logger.Error("a connector process does not answer; killing it", "pid", m.command.Process.Pid)
	m.Kill()
}

// isSilent reports whether the other side fails to answer in time. A failure of this side, such as too many open files,
// does not count.
func (l *Link) isSilent(timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn, err := l.Open(ctx, probeKind)
	if err != nil {
		return ctx.Err() != nil
	}
	conn.Close()
	return false
}
