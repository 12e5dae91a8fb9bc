package mongodb

import (
	"context"
	"testing"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

func TestOnlyKnownErrorsRejectDocuments(t *testing.T) {
	const internalError, shardNotFound, throttled, duplicateKey, invalid = 1, 70, 16500, 11000, 121
	codes := map[int]bool{internalError: false, shardNotFound: false, throttled: false, duplicateKey: true, invalid: true}
	for code, isDocument := range codes {
		s := &settings{Config: connect.Config{}}
		s.send = func(context.Context, []mongo.WriteModel, ...options.Lister[options.BulkWriteOptions]) (*mongo.BulkWriteResult, error) {
			return nil, mongo.BulkWriteException{WriteErrors: []mongo.BulkWriteError{{WriteError: mongo.WriteError{Code: code}}}}
		}
		rejected := connect.Rejected{}
		err := explain(s.write(t.Context(), make([]write, 1), rejected))
		if (len(rejected) == 1) != isDocument || transient.Is(err) == isDocument {
			t.Errorf("code %d: rejected %d documents, with the error %v", code, len(rejected), err)
		}
	}
}
