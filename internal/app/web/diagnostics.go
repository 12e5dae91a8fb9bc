package web

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/pprof"
	"time"

	"github.com/gregorhq/gregor/internal/app/logtail"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxDiagnostics limits how many files a node collects at once.
const maxDiagnostics = 16

// diagnostics provides a node's files for "gregor support". They travel over the Kafka port, because clients know that
// address of every node.
type diagnostics struct {
	ctx     context.Context // ends when the node stops
	log     *logtail.Tail
	metrics http.HandlerFunc
	running chan struct{} // has an element for each file that is being collected
}

// collect is an api.DiagnosticsSource.
func (d *diagnostics) collect(q wire.DiagnosticsQuery, done func(wire.Diagnostics)) {
	select {
	case d.running <- struct{}{}:
	default:
		done(wire.Diagnostics{Error: "the node is busy with other support files: try again later"})
		return
	}
	go func() {
		defer func() { <-d.running }()
		var data bytes.Buffer
		w := gzip.NewWriter(&data)
		if err := errors.Join(d.write(w, q), w.Close()); err != nil {
			done(wire.Diagnostics{Error: err.Error()})
			return
		}
		done(wire.Diagnostics{Gzip: data.Bytes()})
	}()
}

func (d *diagnostics) write(w io.Writer, q wire.DiagnosticsQuery) error {
	switch q.Part {
	case wire.RecentLog:
		return d.log.Print(w)
	case wire.NodeMetrics:
		return d.scrape(w, "/metrics")
	case wire.PartitionMetrics:
		return d.scrape(w, "/metrics?detail=partition")
	case wire.Goroutines:
		return pprof.Lookup("goroutine").WriteTo(w, 1)
	case wire.HeapProfile:
		return pprof.WriteHeapProfile(w)
	case wire.CPUProfile:
		return d.profile(w, q.Seconds)
	}
	return fmt.Errorf("unknown part %.50q", q.Part)
}

func (d *diagnostics) profile(w io.Writer, seconds int) error {
	if seconds < 1 || seconds > wire.MaxProfileSeconds {
		return fmt.Errorf("cannot profile for %d seconds: use 1 to %d", seconds, wire.MaxProfileSeconds)
	}
	if err := pprof.StartCPUProfile(w); err != nil {
		return err
	}
	defer pprof.StopCPUProfile()
	select {
	case <-d.ctx.Done():
		return errors.New("the node is stopping")
	case <-time.After(time.Duration(seconds) * time.Second):
		return nil
	}
}

func (d *diagnostics) scrape(w io.Writer, path string) error {
	request, err := http.NewRequestWithContext(d.ctx, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	response := &scrapeResponse{w, http.Header{}, http.StatusOK}
	d.metrics(response, request)
	if response.status != http.StatusOK {
		return fmt.Errorf("%s answered with status %d", path, response.status)
	}
	return d.ctx.Err()
}

// scrapeResponse is an http.ResponseWriter that passes the body on, without keeping it.
type scrapeResponse struct {
	io.Writer
	header http.Header
	status int
}

func (r *scrapeResponse) Header() http.Header    { return r.header }
func (r *scrapeResponse) WriteHeader(status int) { r.status = status }
