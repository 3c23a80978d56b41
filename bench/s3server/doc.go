// Package s3server is an S3 server in memory, which counts requests and can be slow or fail.
package s3server
