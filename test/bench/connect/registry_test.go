//go:build integration

package connect

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/test/bench/cputime"
)

// connections is the number of concurrent clients.
const connections = 32

// registry measures the node's schema registry. Each registration adds a new subject with a new Avro schema.
func (b *bench) registry() {
	address, err := url.Parse(b.registryURL())
	b.check(err)
	var subjects atomic.Int64
	register := func(int) string {
		n := subjects.Add(1)
		body := fmt.Sprintf(`{"schema":%q}`, fmt.Sprintf(`{"type":"record","name":"Order%d","fields":[{"name":"id","type":"long"},{"name":"customer","type":"int"},`+
			`{"name":"price","type":"double"},{"name":"status","type":"string"},{"name":"note","type":["null","string"],"default":null}]}`, n))
		return fmt.Sprintf("POST %s/subjects/s%d/versions HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", address.Path, n, len(body), body)
	}
	schemas := scaled(10_000)
	lookUp := func(i int) string {
		return fmt.Sprintf("GET %s/schemas/ids/%d HTTP/1.1\r\nHost: localhost\r\n\r\n", address.Path, 1+i*7919%schemas)
	}
	b.send(address.Host, 1, 0, register) // creates the topic

	throughput := func(what string, target float64, count int, request func(int) string) {
		began, cpu := time.Now(), cputime.Seconds(b.node.PID())
		b.send(address.Host, count, 0, request)
		b.AtLeast("registry: "+what, target, float64(count)/time.Since(began).Seconds(), "/s",
			fmt.Sprintf("%d connections; the node uses %.0f µs of CPU time per request", connections, (cputime.Seconds(b.node.PID())-cpu)/float64(count)*1e6))
	}
	latency := func(what string, request func(int) string) {
		times := b.send(address.Host, scaled(5000), time.Millisecond, request)
		slices.Sort(times)
		b.AtMost("registry: p99 of "+what+" at 1,000/s", 5, times[len(times)*99/100], " ms",
			fmt.Sprintf("median %.2f ms, maximum %.1f ms", times[len(times)/2], times[len(times)-1]))
	}
	throughput("registrations", 1000, schemas, register)
	throughput("lookups by id", 20_000, scaled(200_000), lookUp)
	latency("lookups by id", lookUp)
	latency("registrations", register)
}

// send sends count requests, one per interval, or as fast as possible if the interval is 0. It returns their latencies
// in milliseconds, including time spent waiting for a free connection. It writes directly to the sockets, because
// http.Client would use more CPU time than the node does.
func (b *bench) send(address string, count int, interval time.Duration, request func(i int) string) []float64 {
	due, times := make([]time.Time, count), make([]float64, count)
	queue := make(chan int, count)
	var clients sync.WaitGroup
	for range connections {
		conn, err := net.Dial("tcp", address)
		b.check(err)
		clients.Go(func() {
			defer conn.Close()
			reader := bufio.NewReader(conn)
			for i := range queue {
				if err := exchange(conn, reader, request(i)); err != nil {
					b.Error(err)
					return
				}
				times[i] = time.Since(due[i]).Seconds() * 1000
			}
		})
	}
	began := time.Now()
	for i := range count {
		time.Sleep(time.Until(began.Add(time.Duration(i) * interval)))
		due[i] = time.Now()
		queue <- i
	}
	close(queue)
	clients.Wait()
	return times
}

// exchange sends a request that must succeed.
func exchange(conn net.Conn, reader *bufio.Reader, request string) error {
	if _, err := io.WriteString(conn, request); err != nil {
		return err
	}
	response, err := http.ReadResponse(reader, nil)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s: %s", response.Status, reason)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
