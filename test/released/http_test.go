package released

import (
	"fmt"
	"go/ast"
	"go/types"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/service/gateway"
)

func TestHTTPAPIsAreKept(t *testing.T) {
	t.Parallel()
	n := startToday(t, 1, t.TempDir())
	routes, fields := n.consoleAPI()
	for _, request := range []string{"GET /registry/subjects", "GET /connect/connectors", "GET /rest/topics", "GET /rest/kafka/v3/clusters",
		"GET /healthz", "GET /livez", "GET /readyz", "GET /metrics", "GET /debug/pprof/", "GET /"} {
		n.call(request, "") // the node serves each API under the prefix that the list has for it
	}
	keep(t, "routes.txt", append(append(routes, proxyRoutes()...), routesInSource(t)...), nil)
	keep(t, "http-json.txt", slices.Concat(fields, fieldsInSource(t), n.errorFields()), nil)
	keep(t, "connectors.txt", n.connectorOptions(), nil)
}

// consoleAPI returns the routes of /v1 with their parameters, and the shape of their JSON. It reads the OpenAPI
// document, which TestOpenAPIIsCurrent in package console compares with the routes and types.
func (n *node) consoleAPI() (routes, fields []string) {
	document := decode[struct {
		Paths      map[string]map[string]map[string]any
		Components struct{ Schemas map[string]any }
	}](n, n.call("GET /v1/openapi.json", ""))
	shape := func(name string, v any) {
		leaves("", v, func(path string, leaf any) {
			if text, ok := leaf.(string); ok && (strings.HasSuffix(path, ".$ref") || schemaType.MatchString(path)) && text != "null" {
				path = schemaWords.Replace(arrayIndex.ReplaceAllString(path[:strings.LastIndexByte(path, '.')], ""))
				fields = append(fields, fmt.Sprintf("%s%s: %s", name, path, strings.TrimPrefix(text, "#/components/schemas/")))
			}
		})
	}
	for path, methods := range document.Paths {
		for method, operation := range methods {
			route := strings.ToUpper(method) + " " + path
			routes = append(routes, route)
			parameters, _ := operation["parameters"].([]any)
			for _, p := range parameters {
				if p := p.(map[string]any); p["in"] == "query" {
					routes = append(routes, fmt.Sprint(route, "?", p["name"]))
				}
			}
			shape("console "+route+" body", operation["requestBody"])
			shape("console "+route+" ", operation["responses"])
		}
	}
	for name, schema := range document.Components.Schemas {
		shape("console "+name, schema)
	}
	return routes, fields
}

var (
	schemaType  = regexp.MustCompile(`\.type(\[\d+\])?$`)
	schemaWords = strings.NewReplacer(".properties.items", ".items", ".properties", "", ".items", "[]", ".additionalProperties", ".*",
		".content.application/json.schema", "", ".anyOf", "", ".oneOf", "", ".allOf", "")
)

// proxyRoutes returns the routes of the REST proxy, which computes most of them when its first request arrives.
func proxyRoutes() (routes []string) {
	g := gateway.New(gateway.Options{})
	defer g.Close()
	g.Serve(httptest.NewRecorder(), httptest.NewRequest("GET", "/no/such/page", nil), gateway.Session{})
	for path, methods := range reflect.ValueOf(g).Elem().FieldByName("methods").Seq2() {
		for _, method := range methods.Seq2() {
			routes = append(routes, method.String()+" /rest"+path.String())
		}
	}
	return routes
}

// routesInSource returns the routes of the node itself, of the Connect API and of the schema registry.
func routesInSource(t *testing.T) (routes []string) {
	pattern, method := regexp.MustCompile(`^([A-Z]+) (/\S*)$`), regexp.MustCompile(`^(GET|POST|PUT|PATCH|DELETE)$`)
	inspectSource(t, "internal/app/*/*.go", func(n ast.Node) {
		if call, ok := n.(*ast.CallExpr); ok && strings.HasSuffix(types.ExprString(call.Fun), ".handle") && literal(call.Args[0]) != "" {
			routes = append(routes, literal(call.Args[0]))
		}
	})
	inspectSource(t, "internal/connect/worker/rest*.go", func(n ast.Node) {
		if m := pattern.FindStringSubmatch(literal(n)); m != nil {
			routes = append(routes, m[1]+" /connect"+m[2])
		}
	})
	inspectSource(t, "internal/service/registry/*.go", func(n ast.Node) {
		if row, ok := n.(*ast.CompositeLit); ok && len(row.Elts) > 2 && method.MatchString(literal(row.Elts[0])) {
			routes = append(routes, literal(row.Elts[0])+" /registry/"+literal(row.Elts[1]))
		}
	})
	return routes
}

// fieldsInSource returns the JSON fields of the APIs that have no OpenAPI document: the tags of structs, each with the
// name of its Go type, and the keys of maps. A commit that renames such a type has to rename it in the list too.
func fieldsInSource(t *testing.T) (fields []string) {
	for api, pattern := range map[string]string{"registry": "internal/service/registry/*.go", "rest": "internal/service/gateway/*.go",
		"connect": "internal/connect/worker/*.go", "webhook": "internal/service/monitor/notify.go", "audit": "internal/app/auditlog/auditlog.go"} {
		var named *ast.TypeSpec
		inspectSource(t, pattern, func(n ast.Node) {
			switch n := n.(type) {
			case *ast.TypeSpec:
				named = n
			case *ast.Field:
				if n.Tag == nil {
					return
				}
				owner := "{}"
				if named != nil && n.Pos() > named.Pos() && n.End() < named.End() {
					owner = named.Name.Name
				}
				if name, _, _ := strings.Cut(reflect.StructTag(literal(n.Tag)).Get("json"), ","); name != "" && name != "-" {
					fields = append(fields, api+" "+owner+"."+name)
				}
			case *ast.CompositeLit:
				if n.Type != nil && jsonObject.MatchString(types.ExprString(n.Type)) {
					fields = append(fields, mapKeys(n, api+" {}.")...)
				}
			}
		})
	}
	return fields
}

// errorFields returns the fields of an error from each API that takes its errors from package httpapi.
func (n *node) errorFields() (fields []string) {
	for api, owner := range map[string]string{"registry": "Error", "rest": "Error", "connect": "{}"} {
		_, text := n.try("GET /"+api+"/unknown", "")
		for name := range decode[map[string]any](n, text) {
			fields = append(fields, api+" "+owner+"."+name)
		}
	}
	return fields
}

var jsonObject = regexp.MustCompile(`^(object|map\[string\](any|string|bool|int\d*))$`)

// connectorOptions returns the built-in connectors, converters, transformations and predicates, and their options.
func (n *node) connectorOptions() (options []string) {
	for _, plugin := range decode[[]struct{ Class string }](n, n.call("GET /connect/connector-plugins?connectorsOnly=false", "")) {
		options = append(options, plugin.Class)
		status, text := n.try("GET /connect/connector-plugins/"+plugin.Class+"/config", "")
		if status != http.StatusOK {
			continue // not every kind of plugin describes its options
		}
		for _, o := range decode[[]struct{ Name, Type string }](n, text) {
			options = append(options, plugin.Class+" "+o.Name+" "+o.Type)
		}
	}
	return options
}
