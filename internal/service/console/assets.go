package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/base/must"
)

// built holds the front end. "make console" builds it from the sources in web.
//
//go:embed assets
var built embed.FS

// contentPolicy allows only the console's own scripts, styles and fonts. The browser refuses to turn any string into
// markup (Trusted Types), so a Kafka record's content cannot inject HTML into a page, even if the front end has a bug.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; " +
	"img-src 'self' data:; connect-src 'self'; base-uri 'self'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'"

// pageRoots lists the first path segment of each page in web/src/routes.tsx.
var pageRoots = []string{
	"", "access", "applications", "audit", "connectors", "consumers", "create", "flow", "links", "nodes", "queries", "quotas",
	"schemas", "sql", "topics", "top", "transactions", "trash",
}

// assets returns a handler that serves the front end. The files are served under /-/HASH/, where HASH depends on their
// content, so browsers can cache them until the next version. For the URL of any page, the handler returns index.html.
// The handler does no work before its first request.
func assets() http.Handler {
	load := sync.OnceValue(loadSite)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { load().serve(w, r) })
}

// site is the front end, ready to be served.
type site struct {
	index string               // index.html, which refers to the files by their final paths
	files map[string]*siteFile // by URL path
}

type siteFile struct {
	name   string        // the file's name in the embedded assets directory
	packed func() []byte // compresses the file on the first call; nil if the format is already compressed
}

func loadSite() *site {
	entries, err := fs.ReadDir(built, "assets")
	must.Be(err == nil, "the front end is embedded")
	hash := sha256.New()
	for _, e := range entries {
		hash.Write(builtFile(e.Name()))
	}
	directory := "-/" + hex.EncodeToString(hash.Sum(nil)[:6]) + "/"
	s := &site{
		index: strings.ReplaceAll(string(builtFile("index.html")), `="./`, `="`+directory),
		files: map[string]*siteFile{},
	}
	for _, e := range entries {
		f := &siteFile{name: e.Name()}
		if path.Ext(f.name) != ".woff2" {
			f.packed = sync.OnceValue(func() []byte { return gzipped(builtFile(f.name)) })
		}
		if f.name != "index.html" {
			s.files["/"+directory+f.name] = f
		}
	}
	return s
}

func builtFile(name string) []byte {
	data, err := built.ReadFile("assets/" + name)
	must.Be(err == nil, "the front end is embedded")
	return data
}

func gzipped(data []byte) []byte {
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestCompression) // the level is valid
	_, _ = w.Write(data)                                       // writing to a buffer cannot fail
	_ = w.Close()
	return packed.Bytes()
}

func (s *site) serve(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", contentPolicy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "same-origin") // the console's URLs contain search terms
	root, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch f := s.files[r.URL.Path]; {
	case f == nil && !slices.Contains(pageRoots, root):
		http.NotFound(w, r)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		header.Set("Allow", "GET, HEAD")
		http.Error(w, "method not allowed", http.StatusMethodNotAllowed)
	case f != nil:
		f.serve(w, r)
	default:
		header.Set("Content-Type", "text/html; charset=utf-8")
		header.Set("Cache-Control", "no-store")
		_, _ = w.Write([]byte(strings.Replace(s.index, `<base href="/"`, `<base href="`+BasePath(r)+`"`, 1)))
	}
}

func (f *siteFile) serve(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Type", assetType(f.name))
	header.Set("Cache-Control", "public, max-age=31536000, immutable")
	header.Set("Vary", "Accept-Encoding")
	if f.packed != nil && acceptsGzip(r) {
		header.Set("Content-Encoding", "gzip")
		header.Set("Content-Length", strconv.Itoa(len(f.packed())))
		_, _ = w.Write(f.packed())
		return
	}
	http.ServeFileFS(w, r, built, "assets/"+f.name) // does not copy the file for each request
}

// assetType returns a file's media type. It does not use package mime, because that package reads the system's media
// type tables, which differ between machines.
func assetType(name string) string {
	switch path.Ext(name) {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".woff2":
		return "font/woff2"
	}
	return "text/plain; charset=utf-8"
}

func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if name, weight, weighted := strings.Cut(coding, ";"); strings.TrimSpace(name) == "gzip" {
			return !weighted || strings.Trim(weight, " q=0.") != ""
		}
	}
	return false
}

// BasePath returns the path under which the browser sees the console, with a slash at each end. A reverse proxy sends
// that path in X-Forwarded-Prefix. BasePath ignores a prefix that could refer to another host, or break out of the HTML
// attribute into which it is inserted.
func BasePath(r *http.Request) string {
	prefix := path.Clean("/" + r.Header.Get("X-Forwarded-Prefix"))
	unsafe := func(c rune) bool {
		return !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune("/-_.~:", c))
	}
	if prefix == "/" || strings.ContainsFunc(prefix, unsafe) {
		return "/"
	}
	return prefix + "/"
}
