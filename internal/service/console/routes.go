package console

import (
	"reflect"
	"strings"
)

// route is one operation of the /v1 API. The OpenAPI document is generated from the routes.
type route struct {
	method, path, summary string
	parameters            []string // the query parameters; each is described in openapi_test.go
	body, result          reflect.Type
	mediaType             string // the response's media type, unless the response is a single JSON value
	changes               bool   // the route makes changes: it accepts dry_run, and a read-only console refuses it
	messages              bool   // the route shows the contents of records
	streams               bool   // the route has no deadline
	serve                 func(*call) (any, error)
}

const (
	listParameters  = "?q&sort&limit&cursor"
	rangeParameters = "?q&partition&from&until&columns&key&key_of"
	ndjson          = "application/x-ndjson"
)

func routes() []route {
	return append(append(clusterRoutes(), topicRoutes()...), accessRoutes()...)
}

func clusterRoutes() []route {
	return []route{
		plain("GET /v1/session", "Describe the user, and what the console offers", (*call).describeSession),
		withoutChange(accepting[Login](plain("POST /v1/session", "Log in, and get a cookie", (*call).describeSession))),
		withoutChange(raw("DELETE /v1/session", "Log out", "", (*call).noContent)),
		raw("GET /v1/openapi.json", "Describe this API", "application/json", (*call).describeAPI),
		plain("GET /v1/cluster", "Summarize the cluster", (*call).cluster),
		plain("GET /v1/problems?limit", "List what needs attention", (*call).problems),
		withBody("POST /v1/problems/dismiss", "Hide a problem from all users", (*call).dismiss),
		plain("GET /v1/changes?limit&fold", "List recent changes, newest first", (*call).changes),
		plain("GET /v1/find?q&fold", "Find anything by a part of its name", (*call).find),
		plain("GET /v1/series?name&for&node&topic&group", "Get samples for charts", (*call).series),
		plain("GET /v1/nodes", "Describe all nodes", (*call).nodes),
		plain("GET /v1/nodes/{node}", "Describe a node", (*call).node),
		plain("DELETE /v1/nodes/{node}?discard_data", "Remove a stopped node", (*call).removeNode),
		plain("PUT /v1/nodes/{node}/drain", "Start moving all replicas off a node, and keep it empty", (*call).drainNode),
		plain("DELETE /v1/nodes/{node}/drain", "Let a drained node have replicas again", (*call).undrainNode),
		withBody("PUT /v1/nodes/{node}/maintenance", "Move leaders off a node, and hold off its repair", (*call).beginMaintenance),
		plain("DELETE /v1/nodes/{node}/maintenance", "End a node's maintenance", (*call).endMaintenance),
		plain("GET /v1/what-if?node&rack", "Say what happens if a node or a rack fails", (*call).whatIf),
		plain("GET /v1/nodes/{node}/config", "List a node's configs", (*call).nodeConfig),
		withBody("PATCH /v1/nodes/{node}/config", "Change a node's configs", (*call).changeNodeConfig),
		withBody("PATCH /v1/cluster/config", "Change the configs of all nodes", (*call).changeClusterConfig),
		plain("POST /v1/leaders/elect?topic", "Make the preferred replicas leaders", (*call).elect),
		plain("GET /v1/clients", "List the connected Kafka clients", (*call).clients),
		plain("GET /v1/top?group_by&measure&limit&user&client_id&address&topic",
			"Measure the traffic for two seconds, and list the heaviest clients", (*call).top),
		plain("GET /v1/flow?around&q&depth&internal&chains", "Say who writes and reads the topics", (*call).flow),
		plain("GET /v1/connectors?expect", "List how many records each connector copies and skips", (*call).connectors),
		plain("GET /v1/links", "List the links to other clusters", (*call).links),
		plain("GET /v1/links/{link}", "Describe a link, and what is left to do", (*call).link),
		plain("GET /v1/links/{link}/topics"+listParameters, "List a link's topics; sort by lag or topic", (*call).linkedTopics),
		plain("POST /v1/links/{link}/pause", "Stop copying for a while", (*call).pauseLink),
		plain("POST /v1/links/{link}/resume", "Resume copying", (*call).resumeLink),
		withBody("POST /v1/links/{link}/promote", "Open a link's topics without loss", (*call).promoteLink),
		plain("POST /v1/links/{link}/failover", "Open a link's topics without its source", (*call).failOverLink),
		plain("GET /v1/transactions"+listParameters, "List open transactions; sort by started or id", (*call).transactions),
		plain("DELETE /v1/transactions/{id}", "Abort a transaction", (*call).abort),
		plain("GET /v1/applications/{app}", "Describe a stream application", (*call).application),
		plain("GET /v1/groups"+listParameters+"&state", "List groups; sort by lag_seconds, lag, members or name",
			(*call).groups),
		plain("GET /v1/groups/{group}", "Describe a group, and say why it lags", (*call).group),
		plain("DELETE /v1/groups/{group}", "Delete a group that has no members", (*call).deleteGroup),
		streaming(withBody("POST /v1/groups/{group}/offsets", "Move a group's offsets", (*call).moveOffsets)),
		plain("GET /v1/groups/{group}/config", "List the configs of a share group", (*call).groupConfig),
		withBody("PATCH /v1/groups/{group}/config", "Change a group's configs", (*call).changeGroupConfig),
		plain("DELETE /v1/groups/{group}/members/{member}", "Remove a member", (*call).removeMember),
	}
}

func topicRoutes() []route {
	const topic, record = "/v1/topics/{topic}", "/v1/topics/{topic}/records/{partition}/{offset}"
	return []route{
		plain("GET /v1/topics"+listParameters+"&internal&fold",
			"List topics; sort by name, records_in, bytes_in, size, records, partitions, retention_ms or lag_seconds",
			(*call).topics),
		withBody("POST /v1/topics", "Create a topic", (*call).createTopic),
		plain("GET "+topic, "Describe a topic", (*call).topic),
		withBody("PATCH "+topic, "Add partitions", (*call).addPartitions),
		plain("DELETE "+topic, "Delete a topic", (*call).deleteTopic),
		plain("GET "+topic+"/config", "List a topic's configs", (*call).config),
		withBody("PATCH "+topic+"/config", "Change a topic's configs", (*call).changeConfig),
		plain("GET "+topic+"/partitions"+listParameters, "List partitions; sort by partition, size, records or records_in",
			(*call).partitions),
		withBody("PUT "+topic+"/replicas", "Start changing the number of replicas", (*call).changeReplication),
		withBody("PUT "+topic+"/partitions/{partition}/replicas", "Start moving a partition", (*call).movePartition),
		plain("GET "+topic+"/moves", "List the partitions that are moving", (*call).moves),
		plain("DELETE "+topic+"/moves", "Cancel the moves in progress", (*call).cancelMoves),
		plain("GET "+topic+"/delayed", "List the partitions that have delayed records", (*call).delayed),
		plain("GET "+topic+"/consumers"+listParameters, "List the groups that read a topic; sort by lag_seconds or group",
			(*call).readers),
		showing(lines[RecordsLine]("GET "+topic+"/records"+rangeParameters+"&order&near&limit&cursor&on_gap",
			"Search or follow the records", (*call).records)),
		withBody("POST "+topic+"/records", "Produce a record", (*call).produce),
		plain("DELETE "+topic+"/records?before&partition", "Delete the oldest records", (*call).deleteRecords),
		showing(plain("GET "+record, "Get one record", (*call).record)),
		showing(raw("GET "+record+"/value", "Download a record's value", "application/octet-stream", (*call).value)),
		showing(streaming(raw("GET "+topic+"/download"+rangeParameters+"&format&on_gap",
			"Download the matching records, partition by partition", ndjson, (*call).download))),
		plain("GET "+topic+"/histogram?buckets&partition", "Count the records by time", (*call).histogram),
		showing(accepting[Replay](lines[ReplayLine]("POST "+topic+"/replay?on_gap", "Produce the matching records again",
			(*call).replay))),
		plain("GET /v1/trash", "List the deleted records that can be restored", (*call).trash),
		plain("DELETE /v1/trash", "Discard all entries of the trash", (*call).emptyTrash),
		plain("DELETE /v1/trash/{entry}", "Discard an entry of the trash", (*call).emptyTrash),
		withBody("POST /v1/trash/{entry}/restore", "Start restoring an entry of the trash as a topic", (*call).restoreEntry),
		plain("GET /v1/sql/words", "List the keywords and functions of SQL", (*call).queryWords),
		withoutChange(withBody("POST /v1/sql/next", "Say what may follow the start of a script", (*call).nextWords)),
		showing(plain("GET /v1/sql/tables"+listParameters, "List the topics that SHOW TABLES lists; sort by match or name", (*call).tableNames)),
		plain("GET /v1/filter?q", "Check a filter", (*call).checkFilter),
		plain("GET /v1/range?from&until&zone", "Check a range as a person has typed it, and fix its times", (*call).checkRange),
		showing(plain("GET "+topic+"/columns", "List the columns that SQL finds in a topic", (*call).describeTable)),
		showing(withoutChange(accepting[Query](lines[QueryLine]("POST /v1/sql", "Run a query", (*call).query)))),
		showing(streaming(withoutChange(withBody("POST /v1/sql/rows", "Run a query, and get its whole result as typed JSON", (*call).queryRows)))),
		showing(streaming(withBody("POST /v1/queries", "Start, replace, pause, resume, reset or drop continuous queries", (*call).changeQuery))),
	}
}

func accessRoutes() []route {
	return []route{
		plain("GET /v1/users"+listParameters, "List users", (*call).users),
		withBody("POST /v1/users", "Create a user, or change a password", (*call).createUser),
		plain("GET /v1/users/{user}", "Describe a user, with recent denials", (*call).user),
		plain("DELETE /v1/users/{user}", "Delete a user, with its permissions and roles", (*call).deleteUser),
		plain("GET /v1/roles"+listParameters, "List roles", (*call).roles),
		withBody("POST /v1/roles", "Create a role", (*call).createRole),
		plain("DELETE /v1/roles/{role}", "Delete a role", (*call).deleteRole),
		plain("PUT /v1/roles/{role}/members/{user}", "Give a user a role", (*call).changeMember),
		plain("DELETE /v1/roles/{role}/members/{user}", "Remove a role from a user", (*call).changeMember),
		plain("GET /v1/acls"+listParameters+"&topic", "List ACLs", (*call).acls),
		withBody("POST /v1/access/allow", "Allow operations", (*call).grant),
		withBody("POST /v1/access/deny", "Deny operations, even if other ACLs allow them", (*call).grant),
		withBody("POST /v1/access/revoke", "Remove the ACLs that allow operations, or those that deny them", (*call).grant),
		plain("GET /v1/access/explain?user&right&member_of", "Say whether a user may do something, and why", (*call).explainAccess),
		plain("GET /v1/quotas"+listParameters, "List client quotas", (*call).quotas),
		withBody("PATCH /v1/quotas", "Set or remove the quotas of a user, a client id or an address", (*call).setQuotas),
		plain("GET /v1/audit"+listParameters+"&by&on", "List the newest entries of all audit logs", (*call).audit),
	}
}

// raw returns a route whose handler writes the response. pattern has the form "METHOD PATH?PARAMETER&PARAMETER".
func raw(pattern, summary, mediaType string, serve func(*call) error) route {
	method, target, _ := strings.Cut(pattern, " ")
	path, query, _ := strings.Cut(target, "?")
	return route{method: method, path: path, summary: summary, mediaType: mediaType, changes: method != "GET",
		parameters: strings.FieldsFunc(query, func(r rune) bool { return r == '&' }),
		serve:      func(c *call) (any, error) { return nil, serve(c) }}
}

// plain returns a route that answers with one JSON value.
func plain[Result any](pattern, summary string, serve func(*call) (Result, error)) route {
	r := raw(pattern, summary, "", nil)
	r.result, r.serve = reflect.TypeFor[Result](), func(c *call) (any, error) {
		result, err := serve(c)
		if partial, ok := any(&result).(covered); ok {
			partial.leaveOut(c.notChecked)
		}
		return result, err
	}
	return r
}

// withBody is like plain, for a request with a JSON body.
func withBody[Body, Result any](pattern, summary string, serve func(*call, *Body) (Result, error)) route {
	return accepting[Body](plain(pattern, summary, func(c *call) (result Result, err error) {
		body := new(Body)
		if err := c.decode(body); err != nil {
			return result, err
		}
		return serve(c, body)
	}))
}

// lines returns a route that answers with newline-delimited JSON.
func lines[Line any](pattern, summary string, serve func(*call) error) route {
	r := streaming(raw(pattern, summary, ndjson, serve))
	r.result = reflect.TypeFor[Line]()
	return r
}

func accepting[Body any](r route) route { r.body = reflect.TypeFor[Body](); return r }
func streaming(r route) route           { r.streams = true; return r }
func showing(r route) route             { r.messages = true; return r }
func withoutChange(r route) route       { r.changes = false; return r }
