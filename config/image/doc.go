// Package image builds a node's configuration from its file, its environment and its overrides, as the container images of Apache Kafka,
// Confluent and Bitnami do. It reads their variables, their mounted files and their JAAS files, and chooses the volume for the data.
//
// An input about security is either honored or stops the start. docs/reference/images.md lists all inputs.
// The environment is always an argument, in the form of os.Environ.
package image
