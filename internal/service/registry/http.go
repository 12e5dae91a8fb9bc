package registry

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// The error codes of Confluent Schema Registry. ForwardingFailed is exported because Options.Forward returns it.
const (
	codeForbidden          = 40301
	codeNoSubject          = 40401
	codeNoVersion          = 40402
	codeNoSchema           = 40403
	codeSubjectDeleted     = 40404
	codeSubjectNotDeleted  = 40405
	codeVersionDeleted     = 40406
	codeVersionNotDeleted  = 40407
	codeNoLevel            = 40408
	codeNoMode             = 40409
	codeIncompatible       = 40901
	codeInvalidSchema      = 42201
	codeInvalidVersion     = 42202
	codeInvalidLevel       = 42203
	codeInvalidMode        = 42204
	codeNotPermitted       = 42205
	codeReferenced         = 42206
	codeIDMismatch         = 42207
	codeInvalidSubject     = 42208
	codeTooLarge           = 42209
	codeStore              = 50001
	codeTimeout            = 50002
	ForwardingFailed       = 50003
	codeNoLeader           = 50004
	codeMalformed          = 400
	codeNotFound           = 404
	codeMethodNotSupported = 405
)

func failure(err error) Response {
	var e *httpapi.Error
	switch {
	case errors.As(err, &e):
	case errors.Is(err, context.DeadlineExceeded):
		e = httpapi.NewError(codeTimeout, "timed out: "+err.Error())
	default:
		e = httpapi.NewError(codeStore, err.Error())
	}
	body, _ := encode(e) // an int and a string can always be encoded
	return Response{Status: e.Status(), Body: body}
}

// maxBody is the maximum size of a request. It exceeds the maximum size of a schema, because JSON escaping can turn one
// character of the schema into several bytes.
const maxBody = 4 * schema.MaxBytes

// Serve answers an HTTP request for a path relative to the registry's base URL. The "may" callback checks the client's
// permissions; see Request.May.
func (g *Registry) Serve(w http.ResponseWriter, r *http.Request, path string, may func(auth.Operation, string, bool) bool) {
	request := Request{Method: r.Method, Path: path, May: may}
	if r.URL.RawQuery != "" {
		request.Path += "?" + r.URL.RawQuery
	}
	var response Response
	body, release, err := g.readBody(w, r)
	if err != nil {
		response = failure(err)
	} else {
		defer release()
		request.Body = body
		response = g.Do(r.Context(), request)
	}
	w.Header().Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	w.WriteHeader(response.Status)
	if response.list == nil {
		_, _ = w.Write(response.Body)
		return
	}
	separator := "["
	for element := range response.list {
		text, err := encode(element)
		if err == nil {
			_, err = io.WriteString(w, separator)
		}
		if err == nil {
			_, err = w.Write(text)
		}
		if err != nil {
			return
		}
		separator = ","
	}
	_, _ = io.WriteString(w, strings.TrimSuffix(separator, ",")+"]")
}

// readBody reads a request body. The caller must call release when it no longer needs the body.
func (g *Registry) readBody(w http.ResponseWriter, r *http.Request) (body []byte, release func(), err error) {
	if r.Method != http.MethodPost && r.Method != http.MethodPut {
		return nil, func() {}, nil
	}
	body, release, err = g.bodies.Read(w, r)
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		err = httpapi.Errorf(codeTooLarge, "the request is larger than %d bytes", maxBody)
	case err != nil:
		err = httpapi.NewError(codeMalformed, "cannot read the request: "+err.Error())
	}
	return body, release, err
}

// call is a request that is being answered.
type call struct {
	Request
	registry *Registry
	ctx      context.Context
	state    *state
	context  string // the schema context: a namespace for subjects and IDs
	subject  string
	rest     string // the other variable part of the path: a version, ID or GUID
	query    url.Values
	wrote    bool // whether the request has changed anything, if it succeeds
	working  bool // whether the request holds a slot in Registry.work
}

// route defines which permission a request needs, and which function handles it.
type route struct {
	method, path string         // in the path, {subject} and {} match anything
	operation    auth.Operation // 0 if any client may send the request
	handle       func(*call) (any, error)
}

var routes = []route{
	{"GET", "", 0, empty},
	{"POST", "", 0, empty},
	{"GET", "schemas/types", 0, types},
	{"GET", "schemas", 0, listSchemas},
	{"GET", "schemas/ids/{}", 0, schemaByID},
	{"GET", "schemas/ids/{}/schema", 0, textByID},
	{"GET", "schemas/ids/{}/subjects", 0, subjectsOfID},
	{"GET", "schemas/ids/{}/versions", 0, versionsOfID},
	{"GET", "schemas/guids/{}", 0, schemaByGUID},
	{"GET", "schemas/guids/{}/ids", 0, idsOfGUID},
	{"GET", "subjects", 0, listSubjects},
	{"POST", "subjects/{subject}", auth.Describe, lookUp},
	{"DELETE", "subjects/{subject}", auth.Alter, deleteSubject},
	{"GET", "subjects/{subject}/versions", auth.Describe, listVersions},
	{"POST", "subjects/{subject}/versions", auth.Alter, register},
	{"GET", "subjects/{subject}/versions/{}", auth.Describe, oneVersion},
	{"DELETE", "subjects/{subject}/versions/{}", auth.Alter, deleteVersion},
	{"GET", "subjects/{subject}/versions/{}/schema", auth.Describe, textOfVersion},
	{"GET", "subjects/{subject}/versions/{}/referencedby", auth.Describe, referencedBy},
	{"GET", "subjects/{subject}/metadata", auth.Describe, versionWithMetadata},
	{"POST", "compatibility/subjects/{subject}/versions", auth.Describe, checkVersions},
	{"POST", "compatibility/subjects/{subject}/versions/{}", auth.Describe, checkVersion},
	{"GET", "config", auth.Describe, getConfig},
	{"PUT", "config", auth.Alter, putConfig},
	{"DELETE", "config", auth.Alter, deleteConfig},
	{"GET", "config/{subject}", auth.Describe, getConfig},
	{"PUT", "config/{subject}", auth.Alter, putConfig},
	{"DELETE", "config/{subject}", auth.Alter, deleteConfig},
	{"GET", "mode", auth.Describe, getMode},
	{"PUT", "mode", auth.Alter, putMode},
	{"DELETE", "mode", auth.Alter, deleteMode},
	{"GET", "mode/{subject}", auth.Describe, getMode},
	{"PUT", "mode/{subject}", auth.Alter, putMode},
	{"DELETE", "mode/{subject}", auth.Alter, deleteMode},
	{"GET", "contexts", auth.Describe, listContexts},
	{"GET", "v1/metadata/id", 0, clusterID},
	{"GET", "v1/metadata/version", 0, release},
}

// find returns the route of a request. It stores the query and the variable parts of the path in c.
func (c *call) find() (*route, error) {
	path, query, _ := strings.Cut(c.Path, "?")
	var err error
	if c.query, err = url.ParseQuery(query); err != nil {
		return nil, httpapi.NewError(codeMalformed, "invalid query: "+err.Error())
	}
	parts := strings.Split(strings.Trim(path, "/"), "/")
	for i := range parts {
		if parts[i], err = url.PathUnescape(parts[i]); err != nil {
			return nil, httpapi.NewError(codeMalformed, "invalid path: "+err.Error())
		}
	}
	c.context = defaultContext
	if len(parts) > 2 && parts[0] == "contexts" {
		if c.context = parts[1]; !strings.HasPrefix(c.context, ".") {
			c.context = "." + c.context
		}
		parts = parts[2:]
	}
	known := false
	for i := range routes {
		if c.matches(routes[i].path, parts) {
			if routes[i].method == c.Method {
				return &routes[i], nil
			}
			known = true
		}
	}
	if known {
		return nil, httpapi.Errorf(codeMethodNotSupported, "%s does not support the method %s", path, c.Method)
	}
	return nil, httpapi.NewError(codeNotFound, "unknown path "+path)
}

// matches reports whether a path matches a pattern. It stores the variable parts of the path in c.
func (c *call) matches(pattern string, parts []string) bool {
	if strings.Count(pattern, "/")+1 != len(parts) {
		return false
	}
	for i := range parts {
		var p string
		p, pattern, _ = strings.Cut(pattern, "/")
		switch p {
		case "{subject}":
			c.subject = qualify(c.context, parts[i])
		case "{}":
			c.rest = parts[i]
		case parts[i]:
		default:
			return false
		}
	}
	return true
}

// authorize checks the permission that a route needs: on the topic that the subject belongs to, or else on the cluster.
func (c *call) authorize(r *route) error {
	if r.operation == 0 || c.May == nil || c.May(r.operation, topicOf(c.subject), false) {
		return nil
	}
	return c.forbidden(r.operation, topicOf(c.subject))
}

func (c *call) forbidden(o auth.Operation, topic string) error {
	if topic == "" {
		return httpapi.Errorf(codeForbidden, "the request requires the %v permission on the cluster", o)
	}
	return httpapi.Errorf(codeForbidden, "the request requires the %v permission on topic %s", o, topic)
}

// sees reports whether the client is allowed to see a subject.
func (c *call) sees(subject string) bool {
	return c.May == nil || c.May(auth.Describe, topicOf(subject), true)
}

// topicOf returns the topic of a subject: TOPIC for the subjects TOPIC-key and TOPIC-value. Any other subject counts as
// a topic of the same name.
func topicOf(subject string) string {
	_, name := splitSubject(subject)
	for _, suffix := range []string{"-key", "-value"} {
		if topic, ok := strings.CutSuffix(name, suffix); ok {
			return topic
		}
	}
	return name
}

// flag returns a boolean query parameter. It is false if the parameter is missing or invalid.
func (c *call) flag(name string) bool {
	on, _ := strconv.ParseBool(c.query.Get(name))
	return on
}

// page returns the part of a list that the offset and limit query parameters select. The last argument is the maximum
// number of elements in a page.
func (c *call) page(all list, most int) list {
	offset, _ := strconv.Atoi(c.query.Get("offset"))
	limit, err := strconv.Atoi(c.query.Get("limit"))
	if err != nil || limit < 0 || limit > most {
		limit = most
	}
	return func(yield func(any) bool) {
		i := 0
		for element := range all {
			if i++; i <= offset {
				continue
			}
			if i > offset+limit || !yield(element) {
				return
			}
		}
	}
}
