package buckets

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// stallTimeout is how long a connection may go without a byte in either direction. A limit on the whole request would
// keep a slow link from ever storing a large object.
const stallTimeout = 30 * time.Second

func newTransport() http.RoundTripper {
	dialer := net.Dialer{Timeout: 10 * time.Second}
	base := &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: dialer.DialContext, DisableCompression: true,
		MaxIdleConnsPerHost: 256, IdleConnTimeout: stallTimeout / 2, TLSHandshakeTimeout: stallTimeout}
	return transfer.NewTransport(base, stallTimeout)
}

func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimSuffix(text, "/"))
	if err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("invalid endpoint in the bucket URL: use https://HOST:PORT or http://HOST:PORT")
	}
	return u, nil
}

// download keeps a broken transfer from looking like a short object.
type download struct{ io.ReadCloser }

func (d download) Read(p []byte) (int, error) {
	n, err := d.ReadCloser.Read(p)
	if err == io.ErrUnexpectedEOF {
		err = errors.New("the download broke off")
	}
	return n, err
}

// requestBody keeps an HTTP client from reading after Put has returned, which it may do if the server answers early.
type requestBody struct {
	mu sync.Mutex
	r  io.Reader
}

func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.r == nil {
		return 0, io.ErrClosedPipe
	}
	return b.r.Read(p)
}

func (b *requestBody) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.r = nil
}

var errChecksum = errors.New("the upload has arrived with other bytes than were sent")

func byteRange(offset, length int64) string {
	return fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)
}
