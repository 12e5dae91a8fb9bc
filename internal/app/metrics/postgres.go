package metrics

import "github.com/gregorhq/gregor/internal/app/pgport"

// postgres takes nil if the port is off.
func (e *emitter) postgres(s *pgport.Stats) {
	if s == nil {
		return
	}
	e.count("postgres_connections", "Sessions of PostgreSQL clients.", int64(s.Connections))
	e.count("postgres_connections_refused_total", "PostgreSQL clients that were refused because the node had too many.", s.Refused)
	e.count("postgres_kept_tables", "Tables that the PostgreSQL port serves from memory, counted for each user.", int64(s.KeptTables))
	e.count("postgres_kept_bytes", "Memory of the tables that the PostgreSQL port keeps.", s.KeptBytes)
	e.count("postgres_memory_bytes", "Memory that the PostgreSQL port's queries, sessions and kept tables hold.", s.MemoryBytes)
	e.count("postgres_process_crashes_total", "Times that the PostgreSQL port's process has died, which ends all its sessions.", s.Crashes)
	for outcome, n := range s.Queries { // any order
		e.count("postgres_queries_total", "Queries of PostgreSQL clients that have ended.", n, "outcome", string(outcome))
	}
}
