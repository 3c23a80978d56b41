// Package requests has the administrative requests that the short commands share with Kafka's tools: ACLs, quotas, SCRAM credentials and
// the deletion of records. It prints nothing.
package requests
