// Package logconfig has the topic settings that a log obeys.
package logconfig
