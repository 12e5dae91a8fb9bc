package registry_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
)

// send sends a request that must succeed.
func send(b *testing.B, client *http.Client, method, url, body string) {
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		b.Fatal(err)
	}
	response, err := client.Do(r)
	if err != nil {
		b.Error(err)
		return
	}
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); err != nil || response.StatusCode != 200 {
		b.Error(response.Status, string(text), err)
	}
}

func benchmark(b *testing.B, request func(client *http.Client, url string, n int)) {
	url := start(b, gregortest.Start(b, gregortest.OnDisk(b.TempDir())), nil)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}
	defer client.CloseIdleConnections()
	request(client, url, 0)
	var n atomic.Int64
	b.SetParallelism(32)
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			request(client, url, int(n.Add(1)))
		}
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "requests/s")
}

func BenchmarkRegister(b *testing.B) {
	benchmark(b, func(client *http.Client, url string, n int) {
		send(b, client, http.MethodPost, fmt.Sprintf("%s/subjects/s%d/versions", url, n), fmt.Sprintf(`{"schema":"{\"type\":\"record\",\"name\":\"R%d\",\"fields\":[{\"name\":\"a\",\"type\":\"string\"}]}"}`, n))
	})
}

func BenchmarkSchemaByID(b *testing.B) {
	benchmark(b, func(client *http.Client, url string, n int) {
		if n == 0 {
			send(b, client, http.MethodPost, url+"/subjects/s/versions", order)
		}
		send(b, client, http.MethodGet, url+"/schemas/ids/1", "")
	})
}
