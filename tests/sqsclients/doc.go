// Package sqsclients runs real, unmodified SQS clients against the narad binary: the AWS SDKs for Go,
// JavaScript and Python, sqs-consumer, the AWS CLI and Celery. It is a module of its own, to keep the
// AWS SDK out of the product's go.mod. It also runs the Python and JavaScript programs in examples/,
// which need the same packages.
//
// .ci/sqs installs the clients, names them in the variables below, and runs the tests. A test whose
// variable is empty is skipped.
//
//	NARAD_TEST_PYTHONS      interpreters that have boto3, celery and pycurl, separated as in PATH
//	NARAD_TEST_AWS_CLIS     aws commands, separated as in PATH
//	NARAD_TEST_JAVASCRIPT   a copy of the javascript directory with its packages installed
//
// Every client gets made-up keys, a loopback endpoint and no instance metadata lookup, and inherits no
// AWS or proxy setting from the user.
package sqsclients
