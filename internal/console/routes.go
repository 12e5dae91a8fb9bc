package console

// The routes of /v1. Lists take q, sort (a field, with - for descending), limit and cursor. Every change takes
// dry_run=true. Bodies are JSON.
//
//	GET    /v1/session                                    Session; 401 login_required
//	POST   /v1/session                        Login       Session
//	DELETE /v1/session                                    204
//	GET    /v1/cluster                                    Cluster
//	GET    /v1/problems?limit=                            Problems
//	POST   /v1/problems/dismiss               Dismissal   Change
//	GET    /v1/changes?limit=                             List[diagnose.Event]
//	GET    /v1/find?q=                                    List[Found]
//	GET    /v1/series?name=a,b&for=1h                     Series
//	         cluster, or node=ID: bytes_in bytes_out records_in ack_p50_seconds ack_p99_seconds connections cpu
//	           memory_used disk_used (from 0 to 1)
//	         topic=NAME: records_in bytes_in;  group=NAME: written read lag lag_seconds
//	GET    /v1/topics?internal=true                       List[Topic]
//	         sort: name records_in bytes_in size records partitions retention_ms lag_seconds
//	POST   /v1/topics                         NewTopic    CreatedTopic
//	GET    /v1/topics/{topic}                             TopicDetail
//	PATCH  /v1/topics/{topic}                 TopicChange Change
//	DELETE /v1/topics/{topic}                             Change
//	GET    /v1/topics/{topic}/config                      List[Setting]
//	PATCH  /v1/topics/{topic}/config          ConfigChange Change
//	GET    /v1/topics/{topic}/partitions                  List[Partition]; sort: partition size records records_in
//	GET    /v1/topics/{topic}/consumers                   List[Reader]
//	GET    /v1/topics/{topic}/records                     lines of RecordsLine
//	         order=newest|oldest|live q= partition=0,2 from= until= limit=100 cursor= columns=value.a,value.b
//	         from and until bound the range in either order: beginning, end, N, -N, @-1h, @2026-12-17T06:45:00Z
//	POST   /v1/topics/{topic}/records         NewRecord   Produced
//	DELETE /v1/topics/{topic}/records?before=&partition=  Change
//	GET    /v1/topics/{topic}/records/{partition}/{offset}        Record; 404 record_deleted says where it went
//	GET    /v1/topics/{topic}/records/{partition}/{offset}/value  the bytes, as a file
//	GET    /v1/topics/{topic}/download?format=ndjson|csv  a file; q, partition, from, until, columns as above
//	GET    /v1/topics/{topic}/histogram?buckets=&partition=       Histogram
//	POST   /v1/topics/{topic}/replay          Replay      lines of ReplayLine
//	GET    /v1/filter?q=                                  FilterCheck; 400 invalid_filter with position
//	GET    /v1/groups?state=                              List[Group]; sort: name lag lag_seconds members
//	GET    /v1/groups/{group}                             GroupDetail
//	DELETE /v1/groups/{group}                             Change
//	POST   /v1/groups/{group}/offsets         OffsetMove  MovedOffsets
//	DELETE /v1/groups/{group}/members/{member}            Change
//	GET    /v1/nodes                                      Nodes
//	GET    /v1/nodes/{node}                               Node
//	DELETE /v1/nodes/{node}                               Change
//	POST   /v1/leaders/elect?topic=                       Change
//	GET    /v1/clients                                    Clients
//	GET    /v1/transactions                               List[Transaction]
//	DELETE /v1/transactions/{id}                          Change
//	GET    /v1/users                                      List[User]
//	POST   /v1/users                          NewUser     CreatedUser
//	GET    /v1/users/{user}                               UserDetail
//	DELETE /v1/users/{user}                               Change
//	GET    /v1/roles                                      List[Role]
//	POST   /v1/roles                          NewRole     Change
//	DELETE /v1/roles/{role}                               Change
//	PUT    /v1/roles/{role}/members/{user}                Change
//	DELETE /v1/roles/{role}/members/{user}                Change
//	GET    /v1/acls?topic=                                List[Rule]
//	POST   /v1/access/allow, deny, revoke     Grant       Change
//	GET    /v1/access/explain?user=&right=read=orders     Explanation
//	GET    /v1/audit?by=&on=                              List[AuditEntry]
//	GET    /v1/openapi.json
