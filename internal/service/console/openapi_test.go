package console

import (
	"encoding/json"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "write openapi.json and the front end's types")

// TestOpenAPIIsCurrent generates the API's description from the routes, the types and the types' comments.
func TestOpenAPIIsCurrent(t *testing.T) {
	g := &generator{t: t, comments: comments(t), schemas: object{}}
	paths := map[string]object{}
	for _, r := range routes() {
		if paths[r.path] == nil {
			paths[r.path] = object{}
		}
		paths[r.path][strings.ToLower(r.method)] = g.operation(r)
	}
	parameters := object{}
	for name, doc := range parameterDocs {
		parameters[name] = object{"name": name, "in": "query", "description": doc, "schema": object{"type": "string"}}
	}
	failure := object{"description": "An error", "content": g.content("application/json", reflect.TypeFor[Error]())}
	text, err := json.MarshalIndent(object{"openapi": "3.1.0", "paths": paths,
		"info": object{"title": "Gregor", "version": "1", "description": "The API of the console. Offsets are strings, " +
			"times are RFC 3339 in UTC, and rates are per second. If a number is unknown, it is null."},
		"security": []object{{}, {"password": []string{}}},
		"components": object{"schemas": g.schemas, "parameters": parameters, "responses": object{"Error": failure},
			"securitySchemes": object{"password": object{"type": "http", "scheme": "basic"}}},
	}, "", "") // without indentation, because the file is part of the binary
	if err != nil {
		t.Fatal(err)
	}
	if text = append(text, '\n'); *update {
		if err := os.WriteFile("openapi.json", text, 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(text) != openAPI {
		t.Error("openapi.json is out of date: run make generate")
	}
}

var parameterDocs = map[string]string{
	"discard_data": "true to remove a node although it has the only copy of a partition.",

	"around": "The id of a box, such as topic:orders. The map has only what is upstream and downstream of it.",
	"chains": "true replaces the arrows between a Spring service and its retry topics with a chain.",
	"depth":  "How many arrows to follow from the boxes that around or q choose. The default is all.",

	"group_by":  "One or more of user, client-id, address and topic, separated by commas. The default is user,client-id.",
	"measure":   "What to rank by: bytes (the default), in, out, requests, errors, throttled or connections.",
	"client_id": "A client id.",
	"address":   "The IP address of a client.",

	"q":      "For lists, a substring of the name. For records, words that must all occur, or a CEL expression.",
	"sort":   "The field to sort by. Prefix it with - for descending order.",
	"limit":  "The maximum number of items, up to 1000. The default is 100.",
	"on_gap": "What to do if records are deleted before they are read: continue or stop.",
	"cursor": "The value of the next field in the previous response.",
	"name": "Names of series, separated by commas. Cluster or node: bytes_in, bytes_out, records_in, ack_p50_seconds, " +
		"ack_p99_seconds, connections, cpu, memory_used, disk_used. Topic: records_in, bytes_in. " +
		"Group: written, read, lag, lag_seconds.",
	"for":       "How far back to go, such as 1h (the default) or 7d.",
	"node":      "The id of a node.",
	"rack":      "The name of a rack.",
	"topic":     "The name of a topic.",
	"group":     "The name of a group.",
	"state":     "Only groups in this state, such as Stable or Empty.",
	"internal":  "true to include internal topics.",
	"expect":    "The name of a connector that may be new. If the node's snapshot lacks it, the node takes another.",
	"fold":      "true leaves out the internal topics and the groups of queries. The list of topics also leaves out those of applications.",
	"partition": "Partition numbers, separated by commas. The default is all partitions.",
	"from":      "Where the range begins: beginning, end, an offset, -N records before the end, or @TIME such as @-1h.",
	"until":     "Where the range ends, in the same form as from. Times select each record by its own timestamp.",
	"before":    "The first record to keep: end, an offset, -N records before the end, or @TIME such as @-7d.",
	"key":       "Only the committed records with this key. The topic needs key.index.enable.",
	"key_of":    "Like key, for the key of the record at PARTITION/OFFSET.",
	"near":      "The PARTITION/OFFSET of a record. The search leaves out most newer records, so that its first page has this one.",
	"zone":      "The time zone of the times that have none, such as Europe/Berlin. The default is UTC.",
	"columns":   "Fields to extract, such as value.amount,headers.source.",
	"order":     "newest (the default), oldest, or live for a sample of at most 50 new records per second.",
	"format":    "ndjson (the default), which \"gregor produce --json\" reads, or csv.",
	"buckets":   "The number of time intervals. The response has fewer if the topic takes a long time to examine.",
	"user":      "The name of a user.",
	"member_of": "A group in the user's OAuth token; can be repeated. For your own user, the default is your groups.",
	"right":     "OPERATION=RESOURCE, such as read=orders, read=group:billing or alter=cluster.",
	"by":        "Only entries for actions by this user.",
	"on":        "Only entries that mention this name.",
	"dry_run":   "true to check the request and describe its effect, without changing anything.",
}

type object = map[string]any

type generator struct {
	t        *testing.T
	comments map[string]string // by Type, and by Type.Field
	schemas  object
}

func (g *generator) operation(r route) object {
	parameters, text := []object{}, object{"type": "string"}
	for _, name := range regexp.MustCompile(`{(\w+)}`).FindAllStringSubmatch(r.path, -1) {
		parameters = append(parameters, object{"name": name[1], "in": "path", "required": true, "schema": text})
	}
	if r.changes {
		r.parameters = append(r.parameters, "dry_run")
	}
	for _, name := range r.parameters {
		if parameterDocs[name] == "" {
			g.t.Errorf("%s %s: parameter %s has no description", r.method, r.path, name)
		}
		parameters = append(parameters, object{"$ref": "#/components/parameters/" + name})
	}
	responses := object{"default": object{"$ref": "#/components/responses/Error"}}
	switch {
	case r.mediaType == "" && r.result == nil:
		responses["204"] = object{"description": "Done"}
	case r.mediaType == "":
		responses["200"] = object{"description": "The result", "content": g.content("application/json", r.result)}
	default:
		responses["200"] = object{"description": "A file, or one value per line", "content": g.content(r.mediaType, r.result)}
	}
	operation := object{"summary": r.summary, "parameters": parameters, "responses": responses}
	if r.body != nil {
		operation["requestBody"] = object{"required": true, "content": g.content("application/json", r.body)}
	}
	return operation
}

func (g *generator) content(mediaType string, t reflect.Type) object {
	if t == nil {
		return object{mediaType: object{}}
	}
	return object{mediaType: object{"schema": g.schema(t)}}
}

func (g *generator) schema(t reflect.Type) object {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[json.RawMessage]():
		return object{"type": "object"}
	case kind == reflect.Pointer:
		return object{"anyOf": []object{g.schema(t.Elem()), {"type": "null"}}}
	case kind == reflect.Slice:
		return object{"type": "array", "items": g.schema(t.Elem())}
	case kind == reflect.Map:
		return object{"type": "object", "additionalProperties": g.schema(t.Elem())}
	case kind == reflect.String:
		return object{"type": "string"}
	case kind == reflect.Bool:
		return object{"type": "boolean"}
	case kind == reflect.Float64:
		return object{"type": "number"}
	case kind != reflect.Struct:
		return object{"type": "integer"}
	}
	base, argument, _ := strings.Cut(strings.TrimSuffix(t.Name(), "]"), "[")
	name := argument[strings.LastIndexByte(argument, '.')+1:] + base // List[console.Topic] becomes TopicList
	if g.schemas[name] == nil {
		properties := object{}
		g.schemas[name] = object{"type": "object", "description": g.comments[base], "properties": properties,
			"required": g.fields(t, properties)}
	}
	return object{"$ref": "#/components/schemas/" + name}
}

// fields adds the fields of a struct to properties, and returns the names of those that are always present.
func (g *generator) fields(t reflect.Type, properties object) []string {
	required := []string{}
	base, _, _ := strings.Cut(t.Name(), "[")
	for f := range t.Fields() {
		tag := strings.Split(f.Tag.Get("json"), ",")
		if f.Anonymous {
			required = append(required, g.fields(f.Type, properties)...)
			continue
		} else if tag[0] == "-" {
			continue
		}
		if slices.Contains(tag[1:], "string") && f.Type.Kind() == reflect.Pointer {
			f.Type = reflect.TypeFor[*string]()
		} else if slices.Contains(tag[1:], "string") {
			f.Type = reflect.TypeFor[string]()
		}
		schema := g.schema(f.Type)
		if comment := g.comments[base+"."+f.Name]; comment != "" {
			schema["description"] = comment
		}
		if properties[tag[0]] = schema; !slices.Contains(tag[1:], "omitempty") {
			required = append(required, tag[0])
		}
	}
	return required
}

func comments(t *testing.T) map[string]string {
	all := map[string]string{}
	text := func(groups ...*ast.CommentGroup) string {
		return strings.Join(strings.Fields(groups[0].Text()+groups[len(groups)-1].Text()), " ")
	}
	files, _ := filepath.Glob("types*.go")
	for _, name := range append(files, "../../cluster/diagnose/problem.go", "../admin/top.go", "../flow/map.go") {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			if d, ok := d.(*ast.GenDecl); ok && d.Tok == token.TYPE {
				spec := d.Specs[0].(*ast.TypeSpec)
				all[spec.Name.Name] = text(d.Doc, nil)
				ast.Inspect(spec.Type, func(n ast.Node) bool {
					if f, ok := n.(*ast.Field); ok && len(f.Names) > 0 {
						all[spec.Name.Name+"."+f.Names[0].Name] = text(f.Doc, f.Comment)
					}
					return true
				})
			}
		}
	}
	return all
}
