package mongodb

import "testing"

func TestFiltersThatDropDeletionsAreRecognized(t *testing.T) {
	for query, want := range map[string]bool{
		`{"operationType": "insert"}`:                                   true,
		`{"operationType": {"$ne": "delete"}}`:                          true,
		`{"operationType": {"$in": ["insert", "update"]}}`:              true,
		`{"$and": [{"ns.coll": "a"}, {"fullDocument.n": {"$gt": 1}}]}`:  true,
		`{"fullDocument.tags": ["a"]}`:                                  true,
		`{"operationType": {"$nin": ["drop"]}}`:                         false,
		`{"fullDocument.hidden": {"$ne": true}}`:                        false,
		`{"fullDocument.hidden": {"$exists": false}}`:                   false,
		`{"$or": [{"operationType": "delete"}, {"fullDocument.n": 1}]}`: false,
	} {
		stages, err := parsePipeline(`[{"$match": ` + query + `}]`)
		if err != nil || dropsAll("delete", stages[0]) != want {
			t.Errorf("%s: want %t (%v)", query, want, err)
		}
	}
}
