// Package racks measures replication between zones through a bucket.
package racks
