package buckets

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

// oddStore speaks enough of S3 to behave as the stores do that cannot run in a test.
type oddStore struct {
	url     string
	objects *bucket.Memory

	mu                            sync.Mutex
	unsorted, trusting, noRanges  bool
	flips                         int // how many of the next uploads arrive with a flipped bit
	versioning, lock, demandedSSE string
	refuse                        func(*http.Request) (status int, code string) // may be nil
}

// isolate hides the machine's own keys and roles.
func isolate(t *testing.T, pairs ...string) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "AZURE_") || name == "S3_ROLE_HOSTS" {
			t.Setenv(name, "")
		}
	}
	for _, pair := range append(pairs, "AWS_SHARED_CREDENTIALS_FILE="+t.TempDir()+"/none", "HOME="+t.TempDir()) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func startOdd(t *testing.T, s *oddStore) *oddStore {
	isolate(t, "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret")
	s.objects = bucket.NewMemory()
	s.url = "s3://kafka?region=us-east-1&endpoint=" + serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.mu.Lock()
		defer s.mu.Unlock()
		if status, code := s.answer(w, r, body); status != 0 {
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code)
		}
	})
	return s
}

func (s *oddStore) answer(w http.ResponseWriter, r *http.Request, body []byte) (status int, code string) {
	name, query := strings.TrimPrefix(r.URL.Path, "/kafka/"), r.URL.Query()
	if s.refuse != nil {
		if status, code = s.refuse(r); status != 0 {
			return status, code
		}
	}
	switch {
	case query.Has("versioning"):
		fmt.Fprintf(w, "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>", s.versioning)
	case query.Has("object-lock"):
		fmt.Fprintf(w, "<ObjectLockConfiguration><ObjectLockEnabled>%s</ObjectLockEnabled></ObjectLockConfiguration>", s.lock)
	case query.Has("list-type"):
		s.list(w, query)
	case r.Method == http.MethodPut:
		return s.put(w, r, name, body)
	case r.Method == http.MethodDelete:
		_ = s.objects.Delete(name)
		w.WriteHeader(http.StatusNoContent)
	default:
		data, err := bucket.ReadAll(s.objects, name)
		if err != nil {
			return http.StatusNotFound, "NoSuchKey"
		}
		if s.noRanges {
			r.Header.Del("Range")
		}
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(data))
	}
	return 0, ""
}

func (s *oddStore) list(w io.Writer, query url.Values) {
	names := s.objects.Names(query.Get("prefix"))
	if s.unsorted {
		slices.Reverse(names)
	}
	from, _ := strconv.Atoi(query.Get("continuation-token"))
	to := min(from+10, len(names))
	fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>%d</NextContinuationToken>", to < len(names), to)
	for _, name := range names[from:to] {
		fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", name)
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

func (s *oddStore) put(w io.Writer, r *http.Request, name string, body []byte) (status int, code string) {
	if s.flips > 0 {
		s.flips--
		body[0] ^= 1
	}
	sum, given := md5.Sum(body), r.Header.Get("Content-MD5")
	source, _ := url.PathUnescape(r.Header.Get("X-Amz-Copy-Source"))
	switch {
	case r.Header.Get("X-Amz-Server-Side-Encryption")+r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") != s.demandedSSE:
		return http.StatusForbidden, "AccessDenied"
	case source != "":
		_ = s.objects.Copy(strings.TrimPrefix(source, "kafka/"), name)
		fmt.Fprint(w, "<CopyObjectResult/>")
	case given == "" && s.lock != "":
		return http.StatusBadRequest, "InvalidRequest"
	case given != "" && given != base64.StdEncoding.EncodeToString(sum[:]) && !s.trusting:
		return http.StatusBadRequest, "BadDigest"
	default:
		_ = s.objects.Put(name, int64(len(body)), bytes.NewReader(body))
	}
	return 0, ""
}

func open(t *testing.T, url string) bucket.Store {
	s, err := Open(url)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func examine(t *testing.T, url string) []Finding { return Examine(open(t, url), url) }

func TestUnsortedListsAreSorted(t *testing.T) {
	for _, unsorted := range []bool{false, true} {
		checkStore(t, startOdd(t, &oddStore{unsorted: unsorted}).url, 35)
	}
}

func TestFailedRequestsAreRepeated(t *testing.T) {
	random, failed := rand.New(rand.NewPCG(1, 1)), 0
	checkStore(t, startOdd(t, &oddStore{refuse: func(*http.Request) (int, string) {
		if random.IntN(100) >= 20 {
			return 0, ""
		}
		failed++
		return []int{503, 500, 429}[failed%3], "Busy"
	}}).url, 35)
	if failed < 5 {
		t.Errorf("only %d requests have failed", failed)
	}
}

func TestBitThatFlipsInTransitIsNotStored(t *testing.T) {
	for _, flips := range []int{1, maxAttempts} {
		h := bucket.Home{Store: open(t, startOdd(t, &oddStore{flips: flips}).url), Cluster: "c"}
		writing := h.Write("object", []byte("records"))
		data, reading := h.Read("object")
		if repaired := string(data) == "records" && writing == nil; flips == 1 && !repaired {
			t.Errorf("after one flip: %v, %v", writing, reading)
		}
		if refused := errors.Is(writing, errChecksum) && errors.Is(reading, bucket.ErrMissing); flips > 1 && !refused {
			t.Errorf("when each attempt has a flip: %v, %v", writing, reading)
		}
	}
}

func TestExaminationNamesEachOddity(t *testing.T) {
	denyVersioning := func(r *http.Request) (int, string) {
		if r.URL.Query().Has("versioning") {
			return http.StatusForbidden, "AccessDenied"
		}
		return 0, ""
	}
	for _, test := range []struct {
		store         *oddStore
		options, want string
	}{
		{&oddStore{}, "", ""},
		{&oddStore{unsorted: true}, "", ""},
		{&oddStore{trusting: true}, "", "warning the store accepts an upload whose checksum is wrong"},
		{&oddStore{noRanges: true}, "", "error Gregor requires that a part of an object can be read"},
		{&oddStore{versioning: "Enabled"}, "", "warning the store keeps deleted objects (versioning)"},
		{&oddStore{versioning: "Enabled", lock: "Enabled"}, "", "warning the store keeps deleted objects (versioning and Object Lock)"},
		{&oddStore{refuse: denyVersioning}, "", "warning could not check whether the store keeps"},
		{&oddStore{demandedSSE: "AES256"}, "", "add sse=AES256"},
		{&oddStore{demandedSSE: "AES256"}, "&sse=AES256", ""},
		{&oddStore{demandedSSE: "aws:kmsalias/k"}, "&sse=aws:kms&sse-kms-key=alias/k", ""},
	} {
		t.Run(test.want, func(t *testing.T) {
			startOdd(t, test.store)
			found := slices.DeleteFunc(examine(t, test.store.url+test.options), func(f Finding) bool { return f.Result == "ok" })
			if len(found) != min(len(test.want), 1) || !strings.Contains(fmt.Sprint(found), test.want) {
				t.Error(found)
			}
			if left := test.store.objects.Names(""); len(left) > 0 {
				t.Error("left in the bucket:", left)
			}
		})
	}
}

// hostNoter answers every request itself.
type hostNoter struct{ host *string }

func (n hostNoter) RoundTrip(r *http.Request) (*http.Response, error) {
	*n.host = strings.ToLower(r.URL.Host)
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody, Header: http.Header{}}, nil
}

func TestEndpointIsUsedAsGiven(t *testing.T) {
	isolate(t, "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret")
	for query, want := range map[string]string{
		"region=eu-west-1": "s3.dualstack.eu-west-1.amazonaws.com",
		"region=xx-new-9":  "s3.xx-new-9.amazonaws.com",
		"endpoint=https://s3.eu-west-1.amazonaws.com":                "s3.eu-west-1.amazonaws.com",
		"endpoint=https://s3.dualstack.eu-west-1.amazonaws.com":      "s3.dualstack.eu-west-1.amazonaws.com",
		"endpoint=https://s3.xx-new-9.amazonaws.com&region=xx-new-9": "s3.xx-new-9.amazonaws.com",
	} {
		var host string
		options, _ := url.ParseQuery(query)
		s, err := openS3("kafka", "", options, hostNoter{&host})
		if err == nil {
			err = s.Delete("name")
		}
		if err != nil || host != "kafka."+want {
			t.Errorf("%s: the request went to %s: %v", query, host, err)
		}
	}
}

func TestRoleThatCannotBeAssumedIsNamed(t *testing.T) {
	s := startOdd(t, &oddStore{refuse: func(*http.Request) (int, string) { return http.StatusForbidden, "AccessDenied" }})
	roles := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
	isolate(t, "S3_ROLE_HOSTS=127.0.0.1", "AWS_CONTAINER_CREDENTIALS_FULL_URI="+roles)
	expectError(t, try(s.url), "the role is not available: 418")
}

// startAzure returns the URL of a store that accepts the requests with one token.
func startAzure(t *testing.T, token func(*http.Request) string, valid string) string {
	return "azblob://kafka?endpoint=" + serve(t, func(w http.ResponseWriter, r *http.Request) {
		if token(r) != valid {
			w.WriteHeader(http.StatusForbidden)
		}
	})
}

func write(t *testing.T, name, text string) {
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestAzureTokenIsRenewedWithoutARestart(t *testing.T) {
	file := t.TempDir() + "/token"
	isolate(t, "AZURE_STORAGE_ACCOUNT=a", "AZURE_STORAGE_SAS_TOKEN_FILE="+file)
	s := open(t, startAzure(t, func(r *http.Request) string { return r.URL.Query().Get("sig") }, "new"))
	for text, want := range map[string]string{"sig=old": "its key, token or role", "?sp=d&sig=new\n": "<nil>", "": "no shared access signature"} {
		write(t, file, text)
		expectError(t, s.Delete("name"), want)
	}
}

func TestAzureIdentities(t *testing.T) {
	for _, workload := range []bool{false, true} {
		issued, file := 0, t.TempDir()+"/assertion"
		tokens := serve(t, func(w http.ResponseWriter, r *http.Request) {
			asPod := r.URL.Path == "/tenant/oauth2/v2.0/token" && r.FormValue("client_assertion") == "proof"
			asMachine := r.URL.Path == "/metadata/identity/oauth2/token" && r.Header.Get("Metadata") == "true"
			if issued++; issued == 1 || asPod != workload || asMachine == workload || r.FormValue("client_id") != "client" {
				http.Error(w, `{"error_description":"no such identity"}`, http.StatusBadRequest)
				return
			}
			fmt.Fprintf(w, `{"access_token":"t%d","expires_in":"%s"}`, issued, map[int]string{2: "0.000000001", 3: "3600"}[issued])
		})
		isolate(t, "AZURE_STORAGE_ACCOUNT=a", "AZURE_CLIENT_ID=client", "AZURE_TENANT_ID=tenant",
			"AZURE_AUTHORITY_HOST="+tokens, "AZURE_POD_IDENTITY_AUTHORITY_HOST="+tokens)
		if write(t, file, "proof\n"); workload {
			t.Setenv("AZURE_FEDERATED_TOKEN_FILE", file)
		}
		s := open(t, startAzure(t, func(r *http.Request) string { return r.Header.Get("Authorization") }, "Bearer t3")+"&auth=identity")
		for _, want := range []string{"no such identity", "its key, token or role", "<nil>", "<nil>"} {
			s.(*azure).keys.identity.failedAt = time.Time{}
			expectError(t, s.Delete("name"), want)
		}
	}
}

func TestAzureKeepsDeletedObjects(t *testing.T) {
	isolate(t, "AZURE_STORAGE_ACCOUNT=a", "AZURE_STORAGE_SAS_TOKEN=sig=s")
	for want, answers := range map[string]map[string]string{
		"blob versioning": {"list": "<R><Blobs><Blob><VersionId>1</VersionId></Blob></Blobs></R>"},
		"soft delete for 7 days": {"list": "<R/>", "properties": "<StorageServiceProperties><DeleteRetentionPolicy>" +
			"<Enabled>true</Enabled><Days>7</Days></DeleteRetentionPolicy></StorageServiceProperties>"},
	} {
		endpoint := serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, answers[r.FormValue("comp")]) })
		if got, err := open(t, "azblob://kafka?endpoint="+endpoint).Keeps(); got != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}

// Opening a named pipe blocks as a call on a hung mount does.
func TestHungDirectoryFails(t *testing.T) {
	m := &mount{dir: directory(t.TempDir()), timeout: time.Millisecond}
	pipe := filepath.Join(string(m.dir), "pipe")
	expectError(t, syscall.Mkfifo(pipe, 0o600), "<nil>")
	for range 2 * maxHung {
		_, err := m.Get("pipe", 0, bucket.Whole)
		expectError(t, err, "check its mount")
	}
	if hung := m.hung.Load(); hung != maxHung {
		t.Errorf("%d calls hang", hung)
	}
	writer, err := os.OpenFile(pipe, os.O_RDWR, 0)
	expectError(t, err, "<nil>")
	defer writer.Close()
	for m.hung.Load() > 0 {
		time.Sleep(time.Millisecond)
	}
	m.timeout = time.Minute
	expectError(t, bucket.Try(m, "probes/", "test"), "<nil>")
}
