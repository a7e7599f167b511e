package sqsapi

import "slices"

var _ = register("ListDeadLetterSourceQueues", listDeadLetterSourceQueues)

type listDeadLetterSourcesInput struct {
	QueueURL string `sqs:"QueueUrl"`
	PageInput
}

type listDeadLetterSourcesOutput struct {
	QueueURLs []string `sqs:"queueUrls,always"`
	NextToken string
}

// listDeadLetterSourceQueues lists the queues whose dead letters go to a queue (SQS-30).
func listDeadLetterSourceQueues(c *call, in *listDeadLetterSourcesInput) (*listDeadLetterSourcesOutput, error) {
	name, err := c.queueName(in.QueueURL)
	if err != nil {
		return nil, err
	}
	sources, err := c.be.Admin.DeadLetterSources(c.by(), name)
	if err != nil {
		return nil, err
	}
	after, limit, err := in.page()
	if err != nil {
		return nil, err
	}
	sources = slices.DeleteFunc(sources, func(source string) bool { return source <= after })
	page := sources[:min(limit, len(sources))]
	return &listDeadLetterSourcesOutput{c.queueURLs(page), in.nextToken(page, len(sources) > limit)}, nil
}
