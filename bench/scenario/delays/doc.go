// Package delays measures topics with delivery.delay.ms, and the retries of share groups.
package delays
