// Package buckets measures tiered storage, backups and restores, and links with a limit for each connection.
package buckets
