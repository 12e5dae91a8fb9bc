package search

import (
	"net/http"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/transient"
)

// class says what has caused an error.
type class int

const (
	permanent   class = iota // the user has to change the server or the connector
	temporary                // the same request can work later
	conflict                 // another write of the same document
	badDocument              // the document
	badArgument              // the document, if the error is about a single one; otherwise, the request
	badRecord                // an unknown cause, which may be the document
)

var (
	// documentErrors are the types of errors that a document causes.
	documentErrors = []string{
		"mapper_parsing_exception", "document_parsing_exception", "strict_dynamic_mapping_exception", "mapper_exception", "parse_exception", "json_parse_exception",
		"x_content_parse_exception", "not_x_content_exception", "stream_constraints_exception", "action_request_validation_exception",
	}
	// indexErrors are the types of errors that would recur for each document of an index.
	indexErrors = []string{"invalid_index_name_exception", "index_not_found_exception", "validation_exception", "routing_missing_exception", "document_source_missing_exception"}
	// indexReasons are parts of the reasons of such errors, if their type is illegal_argument_exception.
	indexReasons = []string{"no write index", "pipeline with id", "op_type", "shards open", "creates data streams only"}
)

// classify returns the class of an error. The status alone does not tell: a closed index has the same status as a bad
// document, and a full disk can have that of a missing permission.
func classify(status int, c cause) class {
	// Some of the parser's errors have the status 500. But so has the general mapper_exception, if a mapping update times out.
	isOutage := transient.Status(status) && (status != http.StatusInternalServerError || c.Type == "mapper_exception")
	switch {
	case slices.Contains(documentErrors, c.Type) && !isOutage:
		return badDocument
	case c.Type == "index_closed_exception" || c.Type == "cluster_block_exception" || c.Type == "index_create_block_exception" || transient.Status(status):
		return temporary
	case status == http.StatusConflict:
		return conflict
	case status != http.StatusBadRequest || slices.Contains(indexErrors, c.Type):
		return permanent
	case c.Type != "illegal_argument_exception":
		return badRecord
	case slices.ContainsFunc(indexReasons, func(part string) bool { return strings.Contains(c.Reason, part) }):
		return permanent
	}
	return badArgument
}
