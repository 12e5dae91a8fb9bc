// Package buckettest starts real object stores for tests, behind a proxy that can fail. test/integration installs them.
package buckettest

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

const account, secret = "gregor", "secret-secret"

// Environment has the keys of all stores.
var Environment = []string{"AWS_ACCESS_KEY_ID=" + account, "AWS_SECRET_ACCESS_KEY=" + secret, "AZURE_STORAGE_ACCOUNT=" + account,
	"AZURE_STORAGE_KEY=" + base64.StdEncoding.EncodeToString([]byte(secret))}

// Server is a store with an empty bucket named kafka.
type Server struct {
	URL, Direct string // through the proxy, and past it
	// While Down is set, connections break. While Stalled is set, they hang.
	Down, Stalled atomic.Bool
}

// Start starts SeaweedFS for the scheme s3, and Azurite for azblob.
func Start(t testing.TB, scheme string) *Server {
	s, start, format := new(Server), startSeaweedFS, "s3://kafka/prefix?region=us-east-1&endpoint=http://%s"
	if scheme == "azblob" {
		start, format = startAzurite, "azblob://kafka/prefix?endpoint=http://%s/"+account
	}
	address := start(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go s.forward(l, address)
	s.URL, s.Direct = fmt.Sprintf(format, l.Addr()), fmt.Sprintf(format, address)
	return s
}

func startSeaweedFS(t testing.TB) string {
	address := fmt.Sprint("127.0.0.1:", connecttest.StartS3(t, account, secret))
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(account, secret, ""), Region: "us-east-1"})
	connecttest.Eventually(t, func() bool {
		return err == nil && client.MakeBucket(t.Context(), "kafka", minio.MakeBucketOptions{}) == nil
	}, "SeaweedFS does not create the bucket")
	return address
}

// AzureToken returns a shared access signature with all permissions.
func AzureToken() string {
	expiry, mac := time.Now().UTC().Add(time.Hour).Format(time.RFC3339), hmac.New(sha256.New, []byte(secret))
	fmt.Fprintf(mac, "%s\nrwdlc\nb\nsco\n\n%s\n\n\n2019-12-12\n", account, expiry)
	return url.Values{"sv": {"2019-12-12"}, "sp": {"rwdlc"}, "ss": {"b"}, "srt": {"sco"}, "se": {expiry},
		"sig": {base64.StdEncoding.EncodeToString(mac.Sum(nil))}}.Encode()
}

func startAzurite(t testing.TB) string {
	port := fmt.Sprint(harness.Port())
	process := exec.Command("azurite-blob", "--blobHost", "127.0.0.1", "--blobPort", port, "--location", t.TempDir(), "--disableTelemetry", "--silent")
	process.Env = append(process.Environ(), "AZURITE_ACCOUNTS="+account+":"+base64.StdEncoding.EncodeToString([]byte(secret)))
	if process.Err != nil {
		t.Fatalf("%v; use test/integration", process.Err)
	}
	harness.Launch(t, process)
	connecttest.Eventually(t, func() bool {
		request, _ := http.NewRequest(http.MethodPut, "http://127.0.0.1:"+port+"/"+account+"/kafka?restype=container&"+AzureToken(), nil)
		response, err := http.DefaultClient.Do(request)
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusCreated
	}, "Azurite does not create the container")
	return "127.0.0.1:" + port
}

func (s *Server) forward(l net.Listener, address string) {
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(faulty{s, to}, from)
		to.Close()
		from.Close()
	}
	for client, err := l.Accept(); err == nil; client, err = l.Accept() {
		if server, err := net.Dial("tcp", address); err == nil {
			go pipe(client, server)
			go pipe(server, client)
		} else {
			client.Close()
		}
	}
}

type faulty struct {
	*Server
	to io.Writer
}

func (f faulty) Write(p []byte) (int, error) {
	for f.Stalled.Load() {
		time.Sleep(50 * time.Millisecond)
	}
	if f.Down.Load() {
		return 0, net.ErrClosed
	}
	return f.to.Write(p)
}
