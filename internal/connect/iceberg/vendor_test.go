package iceberg

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync"
	"testing"
)

// vendor is a catalog with room for one table, and a store with the bucket "lake". It has what Apache's servlet lacks: logins,
// vended keys, and the limits of the large vendors.
type vendor struct {
	t   *testing.T
	url string

	mu sync.Mutex
	// before can answer a request itself, and then returns true.
	before    func(http.ResponseWriter, *http.Request) bool
	grants    func() []object
	namespace object
	table     *metadata
	version   int
	created   struct {
		Location   string
		Properties map[string]string
	}
	files map[string][]byte
}

const vendorPrefix = "arn%3Aaws%3Abucket%2Flake"

func startVendor(t *testing.T) *vendor {
	v := &vendor{t: t, files: map[string][]byte{}, grants: func() []object { return nil }}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.before == nil || !v.before(w, r) {
			v.serve(w, r)
		}
	}))
	t.Cleanup(server.Close)
	v.url = server.URL
	return v
}

func (v *vendor) locked(change func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	change()
}

func (v *vendor) connect(options string) (*client, error) {
	const keys = "client.region=r s3.access-key-id=own s3.secret-access-key=s"
	return newClient(v.t, "", configOf(fmt.Sprintf("uri=%s s3.endpoint=%[1]s %s %s", v.url, keys, options)))
}

func isForStore(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/lake/") }

func refuse(w http.ResponseWriter, r *http.Request, status int, text string) bool {
	w.WriteHeader(status)
	if isForStore(r) {
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", text)
	} else {
		w.Write(toJSON(object{"error": object{"message": text}}))
	}
	return true
}

func (v *vendor) serve(w http.ResponseWriter, r *http.Request) {
	route := r.Method + " " + strings.TrimPrefix(r.URL.EscapedPath(), "/v1/"+vendorPrefix+"/namespaces")
	switch {
	case isForStore(r):
		v.serveFile(w, r)
	case route == "GET /v1/config":
		w.Write(toJSON(object{"defaults": object{"prefix": "other"}, "overrides": object{"prefix": vendorPrefix}}))
	case route == "POST ":
		v.namespace = object{}
		fallthrough
	case route == "GET /shop" && v.namespace != nil:
		w.Write(toJSON(object{"properties": v.namespace}))
	case route == "POST /shop/tables" && v.namespace != nil:
		check(json.NewDecoder(r.Body).Decode(&v.created))
		v.table = must(newMetadata("s3://lake/orders", Definition{Schema: schemaOf("id long"), Now: start}, nil))
		fallthrough
	case route == "GET /shop/tables/orders" && v.table != nil:
		v.sendTable(w, object{"storage-credentials": v.grants()})
	case route == "POST /shop/tables/orders" && v.table != nil:
		v.commit(w, r)
	default:
		refuse(w, r, http.StatusNotFound, route)
	}
}

func (v *vendor) sendTable(w http.ResponseWriter, more object) {
	answer := object{"metadata-location": fmt.Sprint(v.version), "metadata": json.RawMessage(v.table.marshal())}
	maps.Copy(answer, more)
	w.Write(toJSON(answer))
}

func (v *vendor) commit(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Updates []struct {
			Snapshot *snapshotJSON
			Expired  []int64 `json:"snapshot-ids"`
		}
	}
	check(json.NewDecoder(r.Body).Decode(&body))
	u := update{time: v.table.lastUpdated}
	for _, part := range body.Updates {
		if len(part.Expired) > 1 || part.Snapshot != nil && u.snapshot != nil {
			refuse(w, r, http.StatusBadRequest, "one at a time")
			return
		}
		if part.Snapshot != nil {
			u.snapshot = part.Snapshot.snapshot(toJSON(part.Snapshot))
		}
		u.expired = append(u.expired, part.Expired...)
	}
	v.table = v.table.with(u, "")
	v.version++
	v.sendTable(w, nil)
}

func (v *vendor) serveFile(w http.ResponseWriter, r *http.Request) {
	content, exists := v.files[r.URL.Path]
	switch {
	case r.Method == http.MethodPut:
		v.files[r.URL.Path] = must(io.ReadAll(httputil.NewChunkedReader(r.Body)))
	case r.Method == http.MethodDelete:
		delete(v.files, r.URL.Path)
		w.WriteHeader(http.StatusNoContent)
	case exists:
		http.ServeContent(w, r, "", start, bytes.NewReader(content))
	default:
		refuse(w, r, http.StatusNotFound, "NoSuchKey")
	}
}
