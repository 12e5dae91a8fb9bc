// Engine answers the part of Docker's API that Testcontainers uses to start one image. The script "run" starts it, as root and
// inside namespaces of its own.
//
// A container is a process tree in a copy of the unpacked image, with the image's user and environment, its own host name, and
// its own address on a bridge. A mapped port is a proxy on the loopback address, like Docker's.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// object is a JSON object.
type object = map[string]any

const apiVersion = "1.44"

// config is the part of an image's or a container's configuration that has an effect here.
type config struct {
	Image, Hostname, User, WorkingDir string
	Env, Entrypoint, Cmd              []string
	ExposedPorts                      map[string]struct{}
	Labels                            map[string]string
	Tty                               bool
	Healthcheck                       object `json:",omitempty"`
}

type engine struct {
	rootfs, dir string
	image       config
	tags        []string

	mu         sync.Mutex
	containers map[string]*container
	executions map[string]*execution
}

func main() {
	e := &engine{containers: map[string]*container{}, executions: map[string]*execution{}}
	flag.StringVar(&e.rootfs, "rootfs", "", "the unpacked image")
	flag.StringVar(&e.dir, "dir", "", "the directory for the socket and the containers")
	configFile := flag.String("config", "", "the image's configuration")
	flag.Parse()
	e.tags = flag.Args()
	text, err := os.ReadFile(*configFile)
	if err != nil {
		log.Fatal(err)
	}
	if err := json.Unmarshal(text, &e.image); err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("unix", e.dir+"/engine.sock")
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.Serve(listener, e.handler()))
}

func (e *engine) handler() http.Handler {
	mux := http.NewServeMux()
	for pattern, answer := range map[string]any{
		"GET /_ping":           "OK",
		"GET /version":         object{"Version": "25.0.0", "ApiVersion": apiVersion, "MinAPIVersion": "1.24", "Os": "linux"},
		"GET /info":            object{"ServerVersion": "25.0.0", "OperatingSystem": "stand-in", "OSType": "linux", "MemTotal": 1 << 30},
		"GET /images/json":     []object{{"Id": imageID, "RepoTags": e.tags, "Created": 1}},
		"GET /containers/json": []object{},
		"GET /networks":        []object{{"Name": "bridge", "Id": "bridge"}},
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) { reply(w, http.StatusOK, answer) })
	}
	mux.HandleFunc("GET /images/{name...}", e.inspectImage)
	mux.HandleFunc("POST /containers/create", e.create)
	mux.HandleFunc("POST /containers/{id}/exec", e.withContainer(e.createExecution))
	mux.HandleFunc("POST /exec/{id}/start", e.withExecution((*execution).start))
	mux.HandleFunc("GET /exec/{id}/json", e.withExecution((*execution).inspect))
	for pattern, handle := range map[string]func(*container, http.ResponseWriter, *http.Request) error{
		"POST /containers/{id}/start":  (*container).start,
		"GET /containers/{id}/json":    (*container).inspect,
		"PUT /containers/{id}/archive": (*container).copyInto,
		"GET /containers/{id}/logs":    (*container).logs,
		"POST /containers/{id}/stop":   (*container).stop,
		"POST /containers/{id}/kill":   (*container).kill,
		"DELETE /containers/{id}":      (*container).kill,
	} {
		mux.HandleFunc(pattern, e.withContainer(handle))
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		fail(w, http.StatusNotImplemented, fmt.Errorf("the stand-in lacks %s %s", r.Method, r.URL.Path))
	})
	version := regexp.MustCompile(`^/v[\d.]+`)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path, r.URL.RawPath = version.ReplaceAllString(r.URL.Path, ""), ""
		w.Header().Set("Api-Version", apiVersion)
		mux.ServeHTTP(w, r)
	})
}

func reply(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may have left
}

func fail(w http.ResponseWriter, status int, err error) {
	log.Print(err)
	reply(w, status, object{"message": err.Error()})
}

const imageID = "sha256:1111111111111111111111111111111111111111111111111111111111111111"

func (e *engine) inspectImage(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimSuffix(r.PathValue("name"), "/json")
	if name != imageID && !slices.Contains(e.tags, name) {
		fail(w, http.StatusNotFound, fmt.Errorf("no such image: %s", name))
		return
	}
	reply(w, http.StatusOK, object{"Id": imageID, "RepoTags": e.tags, "Created": "2020-01-01T00:00:00Z", "Config": e.image})
}

func (e *engine) create(w http.ResponseWriter, r *http.Request) {
	var request struct {
		config
		HostConfig struct{ PortBindings map[string]any }
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		fail(w, http.StatusBadRequest, err)
		return
	}
	if !slices.Contains(e.tags, request.Image) {
		fail(w, http.StatusNotFound, fmt.Errorf("no such image: %s", request.Image))
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	c, err := e.newContainer(len(e.containers), request.config)
	for port := range request.HostConfig.PortBindings {
		if err == nil {
			err = c.publish(port)
		}
	}
	if err != nil {
		fail(w, http.StatusInternalServerError, err)
		return
	}
	e.containers[c.id] = c
	reply(w, http.StatusCreated, object{"Id": c.id})
}

func (e *engine) withContainer(handle func(*container, http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return lookUp(e, e.containers, handle)
}

func (e *engine) withExecution(handle func(*execution, http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return lookUp(e, e.executions, handle)
}

// lookUp returns a handler for the object whose id is in the path.
func lookUp[T any](e *engine, all map[string]*T, handle func(*T, http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		e.mu.Lock()
		found := all[r.PathValue("id")]
		e.mu.Unlock()
		if found == nil {
			fail(w, http.StatusNotFound, fmt.Errorf("no such object: %s", r.URL.Path))
		} else if err := handle(found, w, r); err != nil {
			fail(w, http.StatusInternalServerError, err)
		}
	}
}
