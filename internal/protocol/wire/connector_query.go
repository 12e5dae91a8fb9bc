package wire

import (
	"regexp"
	"strings"
)

// A continuous query is a connector of the class QueryClass.
const (
	QueryClass = "SQL"
	// QueryLevel is the ConnectorLevel of the workers that can run a new one, which has the newest plan version.
	QueryLevel = 6

	// QueryOption has the statement, after the settings and declarations that it needs.
	QueryOption = "sql"
	// QueryTablesOption has the columns that its topics had. The worker adds it to a configuration that lacks it.
	QueryTablesOption = "sql.tables"

	// QueryAssignedPrefix begins the options that only the worker sets. They belong to one cluster.
	QueryAssignedPrefix = "gregor.sql."
	// QueryApplicationOption names the query's group. Its internal topics begin with that name and a dash.
	QueryApplicationOption = QueryAssignedPrefix + "application"
	QueryInputsOption      = QueryAssignedPrefix + "inputs" // with commas between them
	QueryOutputOption      = QueryAssignedPrefix + "output"
	QueryLettersOption     = QueryAssignedPrefix + "dead.letters"
	// QueryAwaitedOption lists the tables whose rows the query's lookups wait for.
	QueryAwaitedOption = QueryAssignedPrefix + "awaited"

	// QueryPhaseOption is set during a rebuild. All other options are then those of the new generation.
	QueryPhaseOption = QueryAssignedPrefix + "phase"
	// QueryPreviousOption has the configuration of the generation that a rebuild replaces, as a JSON object.
	QueryPreviousOption = QueryAssignedPrefix + "previous"
	// QueryFailureOption says why a rebuild has failed, or why one could not start by itself.
	QueryFailureOption = QueryAssignedPrefix + "failure"
	// QueryRetiredOption lists the applications of former generations whose state may be left.
	QueryRetiredOption = QueryAssignedPrefix + "retired"
	// QueryRequestOption is QueryReset, QueryRepair or QueryCancel. It is not stored.
	QueryRequestOption = QueryAssignedPrefix + "request"
	// QueryForceOption is the user's consent to a rebuild that does not give the same results. It lasts for that rebuild.
	// With the value QueryReset, it is only the consent to the reset of a stream.
	QueryForceOption = QueryAssignedPrefix + "force"
)

// The values of QueryRequestOption.
const (
	QueryReset  = "reset"  // to start over with the same statement
	QueryRepair = "repair" // the same, for a task that has found its output wrong
	QueryCancel = "cancel" // to return to the previous generation
)

// QueryKeyType is the name of the schemas that queries register for the keys of their results. Any field of such a key can be null.
const QueryKeyType = "gregor.sql.ResultKey"

// QueryValueType is the name that the types of a result in plain JSON give its value.
const QueryValueType = "gregor.sql.Result"

// queryApplication matches sql-NAME-ID. The id's first letter is n on a node, and w on a worker of its own.
var queryApplication = regexp.MustCompile(`^(sql-.+-([nw])[0-9a-f]{12})(?:-.+-(?:changelog|repartition))?$`)

// QueryApplicationOf returns the application of the query that a group or an internal topic belongs to, or "".
func QueryApplicationOf(name string) (application string, runsOnNodes bool) {
	if !strings.HasPrefix(name, "sql-") { // the authorizer asks about every name
		return "", false
	}
	match := queryApplication.FindStringSubmatch(name)
	if match == nil {
		return "", false
	}
	return match[1], match[2] == "n"
}
