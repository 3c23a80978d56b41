package remote

// OpenDriver is Open without retries, whose pauses would pass on the real clock.
func OpenDriver(text string) (Store, error) {
	u, err := ParseURL(text)
	if err != nil {
		return nil, err
	}
	return open(u, nil)
}
