package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func getAsset(h http.Handler, path string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// firstPageFiles returns the paths of the files that index.html loads.
func firstPageFiles(t *testing.T, h http.Handler) (paths []string) {
	index := getAsset(h, "/").Body.String()
	for _, m := range regexp.MustCompile(`(?:src|href)="(-/[^"]+)"`).FindAllStringSubmatch(index, -1) {
		paths = append(paths, "/"+m[1])
	}
	if len(paths) < 3 {
		t.Fatalf("index.html loads only %v:\n%s", paths, index)
	}
	return paths
}

func TestEveryPageOfTheFrontEndIsServed(t *testing.T) {
	routes, err := os.ReadFile("web/src/routes.tsx")
	if err != nil {
		t.Fatal(err)
	}
	pages := regexp.MustCompile(`path: '(/[^']*)'`).FindAllStringSubmatch(string(routes), -1)
	if len(pages) == 0 {
		t.Fatal("found no routes")
	}
	h := assets()
	for _, page := range pages {
		w := getAsset(h, page[1])
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `<base href="/"`) {
			t.Errorf("%s: status %d, body %q", page[1], w.Code, w.Body)
		}
		if policy := w.Header().Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'") {
			t.Errorf("%s has the policy %q", page[1], policy)
		}
	}
	for _, path := range []string{"/v1/nothing", "/app.js", "/-/000000000000/app.js", "/-/../assets.go"} {
		if w := getAsset(h, path); w.Code != http.StatusNotFound {
			t.Errorf("%s: status %d, want 404", path, w.Code)
		}
	}
}

func TestAssetsAreCompressedOnlyOnRequest(t *testing.T) {
	h := assets()
	for _, path := range firstPageFiles(t, h) {
		plain := getAsset(h, path, "Accept-Encoding", "gzip;q=0")
		if plain.Code != http.StatusOK || plain.Header().Get("Content-Encoding") != "" ||
			!strings.Contains(plain.Header().Get("Cache-Control"), "immutable") {
			t.Fatalf("%s: status %d, header %v", path, plain.Code, plain.Header())
		}
		if strings.HasSuffix(path, ".woff2") {
			continue
		}
		r, err := gzip.NewReader(getAsset(h, path, "Accept-Encoding", "br, gzip;q=0.5").Body)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if unpacked, err := io.ReadAll(r); err != nil || !bytes.Equal(unpacked, plain.Body.Bytes()) {
			t.Errorf("%s differs when it is compressed (error: %v)", path, err)
		}
	}
}

func TestFirstPageFitsItsBudget(t *testing.T) {
	h := assets()
	size := getAsset(h, "/").Body.Len()
	for _, path := range firstPageFiles(t, h) {
		size += getAsset(h, path, "Accept-Encoding", "gzip").Body.Len()
	}
	t.Logf("the first page takes %d bytes", size)
	if size > 250_000 {
		t.Error("the budget is 250 kB")
	}
}

func TestLayoutLibraryIsServedButNotWithTheFirstPage(t *testing.T) {
	const ofLibrary = "network-simplex"
	h := assets()
	files := firstPageFiles(t, h)
	for _, file := range files {
		if strings.Contains(getAsset(h, file).Body.String(), ofLibrary) {
			t.Errorf("%s contains the layout library", file)
		}
	}
	directory := files[0][:strings.LastIndex(files[0], "/")]
	if w := getAsset(h, directory+"/layout.js"); !strings.Contains(w.Body.String(), ofLibrary) {
		t.Errorf("layout.js lacks the layout library (status %d)", w.Code)
	}
}

func TestProxyPrefixCannotInjectMarkupOrAnotherHost(t *testing.T) {
	h := assets()
	for prefix, want := range map[string]string{
		"/kafka":          "/kafka/",
		"tools/kafka/":    "/tools/kafka/",
		"//example.org":   "/example.org/",
		`/\example.org`:   "/",
		`/"><script>`:     "/",
		"/a/../../secret": "/secret/",
	} {
		page := getAsset(h, "/topics", "X-Forwarded-Prefix", prefix).Body.String()
		if !strings.Contains(page, `<base href="`+want+`"`) {
			t.Errorf("prefix %q: want the base %q in\n%s", prefix, want, page)
		}
	}
}

// TestFrontEndWasBuiltFromItsSources computes the same hash as web/vite.config.ts.
func TestFrontEndWasBuiltFromItsSources(t *testing.T) {
	var sources []string
	err := filepath.WalkDir("web/src", func(name string, _ fs.DirEntry, err error) error {
		if slices.Contains([]string{".ts", ".tsx", ".css"}, filepath.Ext(name)) {
			sources = append(sources, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(sources)
	hash := sha256.New()
	for _, name := range append([]string{"web/index.html", "web/package-lock.json", "web/vite.config.ts"}, sources...) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		hash.Write(text)
	}
	if string(builtFile("sources.sha256")) != fmt.Sprintf("%x\n", hash.Sum(nil)) {
		t.Error(`the sources have changed since the front end was built: run "make console"`)
	}
}
