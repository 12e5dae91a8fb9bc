package pgport

// This file is the child's side.

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/connect/child"
	"github.com/gregorhq/gregor/internal/sql/pgwire"
)

// process is the state of a child.
type process struct {
	setup
	link   *child.Link
	server *pgwire.Server

	mu      sync.Mutex
	readers map[string]*reader       // by ticket
	cancels map[uint32]chan struct{} // by process id
	ended   map[pgwire.Outcome]int64 // since the node was last told
}

// ServeChild runs the sessions of the node that has started this process, until that node has gone.
func ServeChild() error {
	link, err := child.Parent()
	if err != nil {
		return err
	}
	conn, err := link.Open(context.Background(), homeKind)
	if err != nil {
		return err
	}
	p := &process{link: link, readers: map[string]*reader{}, cancels: map[uint32]chan struct{}{}, ended: map[pgwire.Outcome]int64{}}
	home := child.NewLines(conn)
	if err := home.Receive(&p.setup); err != nil {
		return err
	}
	child.LimitMemory(p.ProcessBytes)
	p.server = pgwire.NewServer(p.Version, p.QueryBytes)
	go p.followOrders(home)
	go p.sendStats(home)
	link.Serve(func(ctx context.Context, conn net.Conn) { p.runSession(ctx, conn.(*net.UnixConn)) })
	return nil
}

func (p *process) followOrders(home *child.Lines) {
	for next := (order{}); home.Receive(&next) == nil; {
		p.server.Memory.SetLimit(next.QueryBytes)
		p.mu.Lock()
		select {
		case p.cancels[next.Cancel] <- struct{}{}:
		default: // there is no such session, or it has been told already
		}
		p.mu.Unlock()
	}
}

func (p *process) sendStats(home *child.Lines) {
	for range time.Tick(homeInterval) {
		stats := ChildStats{MemoryBytes: p.server.Memory.Used()}
		stats.KeptTables, stats.KeptBytes = p.server.Memory.Kept()
		p.mu.Lock()
		stats.Queries, p.ended = p.ended, map[pgwire.Outcome]int64{}
		p.mu.Unlock()
		_ = home.Send(stats) // without its node, the process ends
	}
}

func (p *process) count(outcome pgwire.Outcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended[outcome]++
}

func (p *process) runSession(ctx context.Context, conn *net.UnixConn) {
	lines := child.NewLines(conn)
	var start sessionStart
	if lines.Receive(&start) != nil {
		return
	}
	r, cancels, err := p.enter(start)
	if err != nil {
		return
	}
	defer p.leave(start)
	if lines.Send(struct{}{}) != nil {
		return
	}
	client, err := child.Take(conn)
	if err != nil {
		return
	}
	p.server.Serve(ctx, client, pgwire.Client{Login: start.Login, Reader: r, Cancels: cancels, Count: p.count})
}

func (p *process) enter(start sessionStart) (r *reader, cancels chan struct{}, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r = p.readers[start.Ticket]; r == nil {
		if r, err = p.newReader(start); err != nil {
			return nil, nil, err
		}
		p.readers[start.Ticket] = r
	}
	r.sessions++
	cancels = make(chan struct{}, 1)
	p.cancels[start.ProcessID] = cancels
	return r, cancels, nil
}

func (p *process) leave(start sessionStart) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.cancels, start.ProcessID)
	r := p.readers[start.Ticket]
	if r.sessions--; r.sessions == 0 {
		delete(p.readers, start.Ticket)
		go r.client.Close()
	}
}
