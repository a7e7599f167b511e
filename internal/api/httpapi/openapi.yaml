# The HTTP API of a node. Written in the subset of YAML that tests/conformance reads: block
# mappings and sequences, one-line scalars, and flow sequences of scalars.
openapi: 3.1.0
info:
  title: Narad
  version: 1.0.0
  summary: Durable work queue
  description: Every GET route except consume also supports HEAD. A POST, PUT or PATCH must have the Content-Type application/json or application/octet-stream, or a non-empty X-Narad-Client header. The server returns 400 for a query parameter that asks for something the route does not support (such as delay, ttl or dry_run), for an unknown body field, and for a body on a route that takes none. It ignores other unknown query parameters and lists them in the response header X-Narad-Ignored-Parameters. No credentials are needed when security is disabled.
servers:
  - url: http://localhost:7942
security:
  - basic: []
  - session: []
paths:
  /v1/topics:
    get:
      operationId: listTopics
      summary: List topics, sorted by name
      parameters:
        - name: limit
          in: query
          description: Page size. Values above 1000 are treated as 1000.
          schema:
            type: integer
            format: int32
            minimum: 1
            default: 100
        - name: messages
          in: query
          description: Include each topic's backlog (ready, leased and delayed messages).
          schema:
            type: boolean
            default: false
        - name: page_token
          in: query
          description: The next_page_token of the previous page, which is the last topic name on it.
          schema:
            type: string
      responses:
        "200":
          description: A page of topics. Continue while next_page_token is set, even if a page is short or empty.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TopicPage"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    post:
      operationId: createTopic
      summary: Create a topic
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateTopic"
      responses:
        "201":
          description: The topic, ready for use. The role field is present only for a child.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Topic"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: getTopic
      summary: Describe a topic and its partitions
      parameters:
        - name: partition
          in: query
          description: Only this partition.
          schema:
            type: integer
            format: int32
            minimum: 0
      responses:
        "200":
          description: The topic.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TopicDetails"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    patch:
      operationId: alterTopic
      summary: Change a topic
      description: "Applied in three steps: the settings, partitions, schema. Steps before a failing one stay applied. If one setting is rejected, no setting changes."
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AlterTopic"
      responses:
        "200":
          description: The topic after the change.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Topic"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    delete:
      operationId: deleteTopic
      summary: Delete a topic and its data
      parameters:
        - name: force
          in: query
          description: Delete even if remote children have unsent messages, or sent messages to a target that no longer exists, or if it is the dead-letter topic of another topic.
          schema:
            type: boolean
            default: false
      responses:
        "204":
          description: Deleted.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/stats:
    get:
      operationId: getStats
      summary: Get totals, and the depth and rates of a searched and sorted page of topics
      parameters:
        - name: search
          in: query
          description: A part of the name, in any case.
          schema:
            type: string
        - name: filter
          in: query
          description: Only topics with ready messages that are not dead-letter topics (waiting), topics with dead letters (dead), or dead-letter topics.
          schema:
            type: string
            enum: [waiting, dead, dead_letter_topics]
        - name: sort
          in: query
          description: The figure to sort by. Ties are sorted by name.
          schema:
            type: string
            enum: [name, ready, leased, delayed, dead, oldest, produced, delivered, acked]
            default: name
        - name: order
          in: query
          description: The default is asc for names and desc for figures.
          schema:
            type: string
            enum: [asc, desc]
        - name: limit
          in: query
          description: Page size. With 0 the response has only totals.
          schema:
            type: integer
            format: int32
            minimum: 0
            maximum: 200
            default: 50
        - name: offset
          in: query
          description: The number of topics to skip.
          schema:
            type: integer
            format: int32
            minimum: 0
            default: 0
      responses:
        "200":
          description: The figures of the topics that the caller may read, for the whole cluster.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Stats"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/stats:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: getTopicStats
      summary: Get a topic's depth and rates, with their last 10 minutes
      responses:
        "200":
          description: The figures for the whole cluster.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TopicStats"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/schema:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: getSchema
      summary: Get a topic's schema history, oldest version first
      responses:
        "200":
          description: The history. A topic without a schema has version 0 and no versions.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SchemaHistory"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/messages:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: peek
      summary: List unacked messages without leasing them
      parameters:
        - name: state
          in: query
          description: Which messages to list. A delayed message is scheduled, or waits for a retry.
          schema:
            type: string
            enum: [ready, leased, delayed]
            default: ready
        - name: after
          in: query
          description: The next field of the previous page.
          schema:
            type: string
        - name: limit
          in: query
          description: Page size.
          schema:
            type: integer
            format: int32
            minimum: 1
            maximum: 1000
            default: 20
        - name: preview_bytes
          in: query
          description: Truncate each payload to this many bytes.
          schema:
            type: integer
            format: int32
            minimum: 0
            maximum: 1048576
            default: 1024
        - name: partition
          in: query
          description: Only this partition.
          schema:
            type: integer
            format: int32
            minimum: 0
      responses:
        "200":
          description: A page of messages, sorted by partition and offset. Continue while next is set, even if a page is short.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PeekPage"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
    delete:
      operationId: cancel
      summary: Cancel a message that has not been delivered yet
      parameters:
        - name: idempotency_key
          in: query
          required: true
          description: The idempotency key that the message was produced with.
          schema:
            type: string
            minLength: 1
            maxLength: 256
        - name: key
          in: query
          description: The message key, if it has one.
          schema:
            type: string
      responses:
        "204":
          description: The message is cancelled and will not be delivered.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Refused"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/offsets:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: findOffsets
      summary: Find each partition's first offset committed at or after a time
      parameters:
        - name: at
          in: query
          required: true
          description: A time (RFC 3339, 2026-01-31 or 2026-01-31 23:59:00; UTC if it has no zone), Unix seconds or milliseconds, oldest or newest.
          schema:
            type: string
        - name: partition
          in: query
          description: Only this partition.
          schema:
            type: integer
            format: int32
            minimum: 0
      responses:
        "200":
          description: The offsets. A partition with no such message reports its end offset.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Offsets"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/replay:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: replay
      summary: Read consecutive stored messages, acked or not, without leasing them
      parameters:
        - name: partition
          in: query
          required: true
          description: The partition to read.
          schema:
            type: integer
            format: int32
            minimum: 0
        - name: offset
          in: query
          required: true
          description: The offset of the first message.
          schema:
            type: integer
            format: int64
            minimum: 0
        - name: max
          in: query
          description: Maximum number of messages to return.
          schema:
            type: integer
            format: int32
            minimum: 1
            maximum: 1000
            default: 100
      responses:
        "200":
          description: Messages starting at offset, without receipt handles. A short batch does not mean that the partition ends there.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MessageBatch"
        "204":
          description: The offset is at or past the end.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "410":
          $ref: "#/components/responses/Gone"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/purge:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: purge
      summary: Discard all ready messages
      parameters:
        - name: storage
          in: query
          description: Also delete the purged and the acked messages from disk.
          schema:
            type: boolean
            default: false
        - name: leased
          in: query
          description: Also discard leased messages. Their receipt handles then return 410.
          schema:
            type: boolean
            default: false
        - name: acked_only
          in: query
          description: Only delete acked messages from disk, and keep the ready ones.
          schema:
            type: boolean
            default: false
        - name: partition
          in: query
          description: Only this partition.
          schema:
            type: integer
            format: int32
            minimum: 0
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: Applied on every partition and every in-sync replica.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Purged"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/seek:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: seek
      summary: Rewind or fast-forward delivery to a point in time
      parameters:
        - name: partition
          in: query
          description: Only this partition.
          schema:
            type: integer
            format: int32
            minimum: 0
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/Seek"
      responses:
        "200":
          description: The offset at which each partition resumes.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Offsets"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/redrive:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: startRedrive
      summary: Move the topic's messages back to their source, or to another topic, in the background
      parameters:
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/RedriveOptions"
      responses:
        "202":
          description: The task has started.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RedriveTask"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    get:
      operationId: getRedrive
      summary: Show the topic's last 10 redrive tasks
      responses:
        "200":
          description: The latest task, and those before it.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RedriveHistory"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    delete:
      operationId: cancelRedrive
      summary: Cancel the topic's active redrive task
      parameters:
        - name: id
          in: query
          description: Cancel only the task with this id.
          schema:
            type: string
      responses:
        "204":
          description: The task stops once the messages that are being moved have arrived.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{parent}/children:
    parameters:
      - $ref: "#/components/parameters/parent"
    get:
      operationId: listChildren
      summary: List a topic's children and their lag, in the order they were attached
      parameters:
        - name: partitions
          in: query
          description: Include the per-partition state of remote children.
          schema:
            type: boolean
            default: false
        - name: confirmed
          in: query
          description: Respond only after the Raft leader confirms that the parent is still the same topic, or does not exist. Returns 503 if it cannot.
          schema:
            type: boolean
            default: false
      responses:
        "200":
          description: The children. This request opens no log, so it is cheap.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Children"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    post:
      operationId: attachChild
      summary: Attach a child topic, which gets a copy of every new message
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AttachChild"
      responses:
        "200":
          description: The parent after a local child was attached, or the result of a dry run.
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Topic"
                  - $ref: "#/components/schemas/AttachDryRun"
        "201":
          description: The new remote child, a topic record without partitions.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/CreatedStub"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/CheckFailed"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/CheckFailed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{parent}/children/{child}:
    parameters:
      - $ref: "#/components/parameters/parent"
      - $ref: "#/components/parameters/child"
    delete:
      operationId: detachChild
      summary: Detach a child, which keeps its messages
      parameters:
        - name: force
          in: query
          description: Detach a remote child even if it has unsent messages, or sent messages to a target that no longer exists.
          schema:
            type: boolean
            default: false
      responses:
        "204":
          description: Detached.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{parent}/children/{child}/pause:
    parameters:
      - $ref: "#/components/parameters/parent"
      - $ref: "#/components/parameters/child"
    post:
      operationId: pauseChild
      summary: Pause a remote child
      parameters:
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PauseChild"
      responses:
        "200":
          description: The remote child after the change.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Topic"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{parent}/children/{child}/resume:
    parameters:
      - $ref: "#/components/parameters/parent"
      - $ref: "#/components/parameters/child"
    post:
      operationId: resumeChild
      summary: Check a remote child's target and resume it immediately
      parameters:
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ResumeChild"
      responses:
        "200":
          description: The remote child after the change.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Topic"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/CheckFailed"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/CheckFailed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{parent}/children/{child}/skip:
    parameters:
      - $ref: "#/components/parameters/parent"
      - $ref: "#/components/parameters/child"
    post:
      operationId: skipRecord
      summary: Skip the message that blocks a remote child
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SkipRecord"
      responses:
        "200":
          description: The remote child after the change.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Topic"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/produce:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: produce
      summary: Produce one message, whose payload is the request body
      description: "Each request header Narad-Header-<Name> becomes a header of the message, with its name in lower case: at most 32, of 8 KiB together. Names that begin with narad- are reserved. Payload and headers share 1 MiB."
      parameters:
        - name: ttl
          in: query
          description: Time to live, such as 10m; 1ms to 365d, or 0 for none, counted from when the message is due. After it the message is dead-lettered with the reason expired, or dropped if the topic has no dead-letter topic.
          schema:
            type: string
        - name: traceparent
          in: header
          description: W3C trace context. Once the cluster is in data format 3, it is kept as a header of the message, and so is tracestate.
          schema:
            type: string
        - name: key
          in: query
          description: The message key, percent-decoded. Messages with the same key go to the same partition.
          schema:
            type: string
        - name: partition
          in: query
          description: The partition to store the message in. Overrides key.
          schema:
            type: integer
            format: int32
            minimum: 0
        - name: Idempotency-Key
          in: header
          description: Deduplication id. If the same message is sent with the same id within the topic's dedup window, the request succeeds without storing it again.
          schema:
            type: string
            minLength: 1
            maxLength: 256
        - $ref: "#/components/parameters/committed"
        - name: idempotency_key
          in: query
          description: Same as the Idempotency-Key header.
          schema:
            type: string
            minLength: 1
            maxLength: 256
        - name: delay
          in: query
          description: Keep the message from consumers for this long, such as 30s, 48h or 7d. Up to 366 days. 0 overrides the topic's delay_ms.
          schema:
            type: string
        - name: deliver_at
          in: query
          description: Keep the message from consumers until this time, in RFC 3339 or Unix milliseconds. Not together with delay.
          schema:
            type: string
        - name: Content-Encoding
          in: header
          description: The body is decompressed before it is stored.
          schema:
            type: string
            enum: [identity, gzip, zstd]
      requestBody:
        required: true
        description: The payload, stored byte for byte whatever its content type. 1 byte to 1 MiB after decompression.
        content:
          application/octet-stream:
            schema: {}
          application/json:
            schema: {}
      responses:
        "200":
          description: The message is committed and visible to consumers. Only with committed=true.
          headers:
            Narad-Message-Id:
              description: The id that deliveries of the message show. For a duplicate under an idempotency key, the id of the first message.
              schema:
                type: string
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Place"
        "202":
          description: The message is synced to disk.
          headers:
            Narad-Message-Id:
              description: The id that deliveries of the message show. For a duplicate under an idempotency key, the id of the first message.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/produce/batch:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: produceBatch
      summary: Produce a batch of 1 to 1000 messages
      description: "Messages keep their order within each partition. An invalid message rejects the whole batch. With replicas or idempotency keys, a batch that fails for another reason may be partly stored. Set key, partition and idempotency_key on each message: in the query they are rejected with 400, and so is an Idempotency-Key header."
      parameters:
        - name: Content-Encoding
          in: header
          schema:
            type: string
            enum: [identity, gzip, zstd]
        - $ref: "#/components/parameters/committed"
      requestBody:
        required: true
        description: At most 16 MiB, both before and after decompression.
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ProduceBatch"
      responses:
        "200":
          description: All messages are committed and visible to consumers. Only with committed=true.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Committed"
        "202":
          description: All messages are synced to disk.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Accepted"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/consume:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: consume
      summary: Lease the next message, a batch or a stream, or read one message by offset
      description: A leased message is hidden from other consumers until it is acked or nacked, or the visibility timeout ends. With partition and offset, the message is read without a lease. HEAD returns 405.
      parameters:
        - name: wait
          in: query
          description: How long to wait for a message (long polling), as a Go duration such as 500ms or 10s.
          schema:
            type: string
            default: 0s
        - name: partition
          in: query
          description: Only this partition.
          schema:
            type: integer
            format: int32
            minimum: 0
        - name: offset
          in: query
          description: Read the stored message at this offset, even if it is leased or acked. Requires partition.
          schema:
            type: integer
            format: int64
            minimum: 0
        - name: since
          in: query
          description: Like offset, but reads the first message committed at or after a time (RFC 3339, 2026-01-31 or 2026-01-31 23:59:00; UTC if it has no zone), Unix seconds or milliseconds, oldest or newest.
          schema:
            type: string
        - name: max
          in: query
          description: Return a batch of at most this many messages. Requires an X-Narad-Client header, and cannot be used with offset. With ack, the server also takes the word acked in place of a number, for as many messages as acks have succeeded.
          schema:
            type: integer
            format: int32
            minimum: 1
            maximum: 100
        - $ref: "#/components/parameters/lease"
        - $ref: "#/components/parameters/visibilityTimeout"
        - name: ack
          in: query
          description: Up to 100 receipt handles, with commas between them, to ack before the consume. X-Narad-Ack has the outcomes, also in an error response; an ack that fails does not fail the consume. Cannot be used with offset or since.
          schema:
            type: string
        - name: stream
          in: query
          description: Keep the response open and write each message as one line of JSON. Cannot be used with wait, max, offset or since.
          schema:
            type: boolean
        - name: window
          in: query
          description: The most messages of the stream that are leased at a time, 100 if absent. An ack, a nack or an expiry makes room for the next. Requires stream.
          schema:
            type: integer
            format: int32
            minimum: 1
            maximum: 1000
        - name: X-Narad-Client
          in: header
          description: Any text, such as the name of your program. Required with max, and with ack or stream from a browser.
          schema:
            type: string
            minLength: 1
            default: openapi
      responses:
        "200":
          description: One message, or a batch if max is set. With stream, one line for each message, empty lines that keep the connection alive, and a last line that says why the stream has ended.
          headers:
            X-Narad-Ack:
              description: For each handle in ack, in order and with commas between them, the status that the ack route would have returned, such as 204,410. Absent if no ack was tried.
              schema:
                type: string
            X-Narad-Wait-Clamped:
              description: The wait that the node used, if the requested one exceeds its limit.
              schema:
                type: string
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Message"
                  - $ref: "#/components/schemas/MessageBatch"
            application/x-ndjson:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Message"
                  - $ref: "#/components/schemas/StreamEnd"
        "204":
          description: No message arrived within wait, or the offset is at or past the end.
          headers:
            X-Narad-Ack:
              description: Same as for 200.
              schema:
                type: string
            X-Narad-Wait-Clamped:
              description: Same as for 200.
              schema:
                type: string
            X-Narad-Paused:
              description: Present, with the value true, if the topic is paused.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "410":
          $ref: "#/components/responses/Gone"
        "412":
          $ref: "#/components/responses/OldRelease"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/ack:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: ack
      summary: Acknowledge up to 100 messages, so that they are not delivered again
      parameters:
        - $ref: "#/components/parameters/receiptHandle"
        - name: extend
          in: query
          description: Older form of the extend route (true, 1, or the new length of the lease, such as 2m) and the nack route (0). If false or absent, the request acks.
          schema:
            type: string
            anyOf:
              - enum: ["false", "true", "0", "1"]
              - pattern: "^[0-9.]+[a-zµ]"
        - $ref: "#/components/parameters/lease"
        - $ref: "#/components/parameters/visibilityTimeout"
        - $ref: "#/components/parameters/retryAfter"
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dead"
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        description: A batch of receipt handles, at most 64 KiB.
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AckBatch"
      responses:
        "200":
          description: One result per handle, in order.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AckResults"
        "204":
          description: Done.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "410":
          $ref: "#/components/responses/Gone"
        "412":
          $ref: "#/components/responses/OldRelease"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/nack:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: nack
      summary: Release up to 100 leased messages for redelivery, now or after a delay
      parameters:
        - $ref: "#/components/parameters/receiptHandle"
        - $ref: "#/components/parameters/retryAfter"
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dead"
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        description: A batch of receipt handles, at most 64 KiB.
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AckBatch"
      responses:
        "200":
          description: One result per handle, in order.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AckResults"
        "204":
          description: Done.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "410":
          $ref: "#/components/responses/Gone"
        "412":
          $ref: "#/components/responses/OldRelease"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/extend:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: extend
      summary: Reset up to 100 leases to the topic's full visibility timeout, or to a chosen length
      parameters:
        - $ref: "#/components/parameters/receiptHandle"
        - $ref: "#/components/parameters/lease"
        - $ref: "#/components/parameters/visibilityTimeout"
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        description: A batch of receipt handles, at most 64 KiB.
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AckBatch"
      responses:
        "200":
          description: One result per handle, in order.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AckResults"
        "204":
          description: Done.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "410":
          $ref: "#/components/responses/Gone"
        "412":
          $ref: "#/components/responses/OldRelease"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/users:
    get:
      operationId: listUsers
      summary: List users, sorted by name
      responses:
        "200":
          description: Every user.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: "#/components/schemas/User"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    post:
      operationId: createUser
      summary: Create a user
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateUser"
      responses:
        "201":
          description: The user.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/User"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/users/{username}:
    parameters:
      - $ref: "#/components/parameters/username"
    get:
      operationId: getUser
      summary: Get a user
      responses:
        "200":
          description: The user.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/User"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    delete:
      operationId: deleteUser
      summary: Delete a user, leaving the user's topics without an owner
      responses:
        "204":
          description: Deleted.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/users/{username}/grants:
    parameters:
      - $ref: "#/components/parameters/username"
    put:
      operationId: setGrants
      summary: Replace a user's grants
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SetGrants"
      responses:
        "200":
          description: The user.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/User"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/users/{username}/password:
    parameters:
      - $ref: "#/components/parameters/username"
    put:
      operationId: setPassword
      summary: Change a password
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SetPassword"
      responses:
        "204":
          description: Changed. The old password is rejected from the next request on.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/users/{username}/access-keys:
    parameters:
      - $ref: "#/components/parameters/username"
    get:
      operationId: listAccessKeys
      summary: List a user's access keys, oldest first and without their secrets
      responses:
        "200":
          description: The keys.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AccessKeyList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    post:
      operationId: createAccessKey
      summary: Give a user an access key for the SQS API
      parameters:
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateAccessKey"
      responses:
        "201":
          description: The key. A generated secret is in this response only.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AccessKey"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/users/{username}/access-keys/{id}:
    parameters:
      - $ref: "#/components/parameters/username"
      - name: id
        in: path
        required: true
        description: The id of the access key.
        schema:
          type: string
    delete:
      operationId: deleteAccessKey
      summary: Revoke an access key
      responses:
        "204":
          description: Deleted. The key is rejected from the next request on.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/session:
    get:
      operationId: getSession
      summary: Describe the caller and its grants
      description: Without an Authorization header the response is 200 too, with an empty username. It tells a client whether it has to sign in.
      responses:
        "200":
          description: The caller.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Session"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    post:
      operationId: signIn
      summary: Exchange a password for a session token
      description: The token is valid on every node for 12 hours, or until the user's password changes or the user is deleted. With security off the response is 412.
      security:
        - basic: []
      parameters:
        - $ref: "#/components/parameters/client"
      responses:
        "201":
          description: The session, with its token.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Session"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "412":
          $ref: "#/components/responses/Precondition"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    delete:
      operationId: signOut
      summary: End the session whose token the request carries
      description: The receiving node rejects the token until it restarts. Other nodes accept it until it expires, so discard it. To end all sessions of a user everywhere, change the password.
      security:
        - session: []
      responses:
        "204":
          description: Signed out.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/remotes:
    get:
      operationId: listRemotes
      summary: List remotes, sorted by name
      parameters:
        - name: nodes
          in: query
          description: Include each member's status for the remotes.
          schema:
            type: boolean
            default: true
      responses:
        "200":
          description: Every remote.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RemoteList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    post:
      operationId: createRemote
      summary: Add a remote, another cluster that topics can be replicated to
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateRemote"
      responses:
        "201":
          description: The remote. It has not been contacted.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Remote"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/remotes/{name}:
    parameters:
      - $ref: "#/components/parameters/remote"
    get:
      operationId: getRemote
      summary: Get a remote
      parameters:
        - name: nodes
          in: query
          description: Include each member's status for the remotes.
          schema:
            type: boolean
            default: true
      responses:
        "200":
          description: The remote.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Remote"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    patch:
      operationId: updateRemote
      summary: Change a remote
      description: Changing url, username or ca_pem requires password. If another user set the current password, a new password also requires url, and ca_pem if the remote has one; otherwise the response is 409.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/RemoteSettings"
      responses:
        "200":
          description: The remote.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Remote"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    delete:
      operationId: deleteRemote
      summary: Delete a remote
      parameters:
        - name: force
          in: query
          description: Delete even if remote children use the remote.
          schema:
            type: boolean
            default: false
      responses:
        "204":
          description: Deleted.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/remotes/{name}/test:
    parameters:
      - $ref: "#/components/parameters/remote"
    post:
      operationId: testRemote
      summary: Check that a topic on a remote can accept messages
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TestRemote"
      responses:
        "200":
          description: The result of the check, pass or fail.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RemoteVerdict"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/reencrypt-remotes:
    post:
      operationId: reencryptRemotes
      summary: Re-encrypt the remotes' passwords and the access keys with the current cluster secret
      parameters:
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: The outcome for each remote and each access key.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Reencrypted"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/members:
    get:
      operationId: listMembers
      summary: List the cluster's members, as seen by the responding node
      parameters:
        - name: detail
          in: query
          description: Also ask each member for its status, which takes at most 2 s in total.
          schema:
            type: boolean
            default: false
      responses:
        "200":
          description: All members, sorted by id.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MemberList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/members/{id}/forget:
    parameters:
      - name: id
        in: path
        required: true
        schema:
          type: string
          pattern: "^[A-Za-z0-9._-]{1,128}$"
    post:
      operationId: forgetServer
      summary: Remove a Raft server that never became a member
      description: No data is touched. The request is rejected for a server that has a member record or an assigned partition.
      parameters:
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: Removed.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Forgotten"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/members/{id}/decommission:
    parameters:
      - name: id
        in: path
        required: true
        schema:
          type: string
          pattern: "^[A-Za-z0-9._-]{1,128}$"
    post:
      operationId: decommission
      summary: Drain a member and remove it from the cluster
      description: The member stops accepting messages, its replicas move to other members, and then it is removed. If that could never finish, the request is rejected with the reasons.
      parameters:
        - name: dry_run
          in: query
          description: Report whether the member can be decommissioned, and change nothing.
          schema:
            type: boolean
            default: false
        - name: accept_loss
          in: query
          description: For a dead member whose data directory is lost. Gives up the messages that only this member had.
          schema:
            type: boolean
            default: false
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: The result of a dry run.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DecommissionCheck"
        "204":
          description: The decommission has started.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
    delete:
      operationId: abortDecommission
      summary: Cancel a decommission
      responses:
        "204":
          description: The decommission is canceled.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/backup:
    post:
      operationId: backup
      summary: Back up the whole cluster
      parameters:
        - name: without
          in: query
          description: Comma-separated members that are down. The backup omits messages that they accepted but have not forwarded.
          schema:
            type: string
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: The archive, streamed. If the backup fails midway, the connection closes before the response is complete.
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/moves:
    get:
      operationId: listMoves
      summary: List the replica moves in progress
      parameters:
        - name: detail
          in: query
          schema:
            type: boolean
            default: false
      responses:
        "200":
          description: All moves, sorted by topic and partition.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MoveList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/partitions:
    get:
      operationId: listPartitions
      summary: List each partition's leader, replicas and in-sync replicas
      parameters:
        - name: limit
          in: query
          description: Number of topics per page.
          schema:
            type: integer
            format: int32
            minimum: 1
            maximum: 1000
            default: 100
        - name: page_token
          in: query
          description: The next_page_token of the previous page.
          schema:
            type: string
      responses:
        "200":
          description: The partitions of one page of topics, sorted by topic and partition.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PartitionList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/moves/{topic}/{partition}/abort:
    post:
      operationId: abortMove
      summary: Cancel a partition move
      description: Only for a move that was started to balance the cluster. Other partitions may move instead.
      parameters:
        - $ref: "#/components/parameters/topic"
        - name: partition
          in: path
          required: true
          schema:
            type: integer
            format: int32
        - $ref: "#/components/parameters/client"
      responses:
        "204":
          description: Done.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/partitions/{topic}/{partition}/recover:
    post:
      operationId: recoverPartition
      summary: Make an out-of-sync replica the leader (loses messages)
      description: Rejected while a member that has every committed message responds.
      parameters:
        - $ref: "#/components/parameters/topic"
        - name: partition
          in: path
          required: true
          schema:
            type: integer
            format: int32
        - name: from
          in: query
          required: true
          description: The member whose replica becomes the leader.
          schema:
            type: string
        - name: accept_loss
          in: query
          required: true
          description: Must be true, to confirm that the messages this replica lacks are lost.
          schema:
            type: boolean
        - $ref: "#/components/parameters/client"
      responses:
        "204":
          description: Done.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/rebalance:
    post:
      operationId: rebalance
      summary: Start moving replicas to balance the cluster
      description: At most 8 partitions move at a time. The cluster also does this automatically within seconds of a change.
      parameters:
        - name: dry_run
          in: query
          description: List all planned moves, for up to 1000 partitions, without starting any.
          schema:
            type: boolean
            default: false
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: The moves that were started, or for a dry run those that are planned.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MoveList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/openapi.yaml:
    get:
      operationId: getOpenAPI
      summary: Get this OpenAPI document
      responses:
        "200":
          description: The document.
          content:
            application/yaml:
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /healthz:
    get:
      operationId: healthz
      summary: Liveness check
      security: []
      responses:
        "200":
          description: The process is running and does not need a restart.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Status"
        "503":
          $ref: "#/components/responses/Unavailable"
  /readyz:
    get:
      operationId: readyz
      summary: Readiness check
      security: []
      responses:
        "200":
          description: The node is ready for requests.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Status"
        "503":
          $ref: "#/components/responses/Unavailable"
  /metrics:
    get:
      operationId: metrics
      summary: Get Prometheus metrics
      description: If http.metrics_addr is set, served only on that address. Needs no credentials if http.metrics_unauthenticated is set.
      responses:
        "200":
          description: The metrics.
          content:
            text/plain:
              schema:
                type: string
        "401":
          $ref: "#/components/responses/Unauthorized"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
components:
  securitySchemes:
    basic:
      type: http
      scheme: basic
    session:
      type: http
      scheme: bearer
      description: A session token from POST /v1/session.
  parameters:
    client:
      name: X-Narad-Client
      in: header
      required: true
      description: Any text, such as the name of your program. Without it, a request that has no JSON body gets 415.
      schema:
        type: string
        minLength: 1
        default: openapi
    lease:
      name: lease
      in: query
      description: How long the lease lasts from now, from 1s to 12h, as a Go duration such as 2m. The default is the topic's visibility timeout.
      schema:
        type: string
    visibilityTimeout:
      name: visibility_timeout
      in: query
      description: Another name for lease.
      schema:
        type: string
    retryAfter:
      name: retry_after
      in: query
      description: Of a nack. How long no consumer gets the message, from 0 to 12h, as a Go duration such as 30s. The default comes from the topic's retry_backoff_ms.
      schema:
        type: string
    reason:
      name: reason
      in: query
      description: Of a nack. Why the message failed; shown by a peek and in the dead letter. It is cut to 256 bytes.
      schema:
        type: string
    dead:
      name: dead
      in: query
      description: Of a nack. Send the message to the dead-letter topic now; 409 if the topic has none. Excludes retry_after.
      schema:
        type: boolean
    receiptHandle:
      name: receipt_handle
      in: query
      description: One receipt handle. Omit it to send a list in the body.
      schema:
        type: string
    remote:
      name: name
      in: path
      required: true
      schema:
        type: string
    parent:
      name: parent
      in: path
      required: true
      schema:
        type: string
        pattern: "^[A-Za-z0-9._-]{1,200}$"
    child:
      name: child
      in: path
      required: true
      schema:
        type: string
        pattern: "^[A-Za-z0-9._-]{1,200}$"
    topic:
      name: topic
      in: path
      required: true
      schema:
        type: string
        pattern: "^[A-Za-z0-9._-]{1,200}$"
    committed:
      name: committed
      in: query
      description: Wait until the messages are visible to consumers, and return 200 with their partitions and offsets.
      schema:
        type: boolean
    username:
      name: username
      in: path
      required: true
      schema:
        type: string
        pattern: "^[A-Za-z0-9._-]{1,64}$"
  responses:
    Refused:
      description: The request is invalid. Do not retry it unchanged.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Unauthorized:
      description: Credentials are missing or wrong.
      headers:
        WWW-Authenticate:
          schema:
            type: string
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Forbidden:
      description: The user lacks a permission, which the error text names.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    NotFound:
      description: The topic, user or server does not exist.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Conflict:
      description: The request conflicts with the current state. Read the state again before you retry.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    OldRelease:
      description: A member runs a release that does not support what the request needs. Nothing was changed.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    CheckFailed:
      description: A member cannot check the target, or something other than the target responded.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Gone:
      description: The lease has ended, or the message is no longer stored.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Precondition:
      description: A node's settings or release do not allow the request.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    TooLarge:
      description: The body or a message is too large.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    MediaType:
      description: The request has neither an accepted Content-Type nor X-Narad-Client, or has a Content-Encoding that the route does not support.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Moved:
      description: The partition moved during the request. Retry.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    TryLater:
      description: The user has too many requests in flight, or too many logins have failed. Retry after Retry-After.
      headers:
        Retry-After:
          description: Seconds to wait.
          schema:
            type: integer
            format: int32
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Failed:
      description: Internal error. A produced message may still be delivered.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    TooOld:
      description: The Raft leader runs a release that does not support the operation.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    NoAnswer:
      description: The partition leader did not respond. An ack may have been applied. Retry.
      content:
        text/plain:
          schema:
            type: string
    OwnerUnavailable:
      description: Temporarily unavailable. Retry. The body is plain text if the partition leader is down or unreachable.
      headers:
        Retry-After:
          description: Seconds to wait, if known.
          schema:
            type: integer
            format: int32
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
        text/plain:
          schema:
            type: string
    Unavailable:
      description: Temporarily unavailable, possibly only on this node, for example because it lags behind the others. Retry, on another node if there is one.
      headers:
        Retry-After:
          description: Seconds to wait, if known.
          schema:
            type: integer
            format: int32
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
  schemas:
    MemberList:
      type: object
      required: [members]
      properties:
        members:
          type: array
          items:
            $ref: "#/components/schemas/Member"
    Member:
      type: object
      required: [id, addr, status, draining, owned_partitions, copies, outbound_moves, voter, leader, heartbeat_age_seconds]
      properties:
        id:
          type: string
        addr:
          type: string
          description: The host:port of the member's API.
        zone:
          type: string
          description: The member's cluster.zone, if set.
        release:
          type: string
          description: The release that the member last reported.
        status:
          type: string
          enum: [alive, dead, unknown]
          description: As determined by the Raft leader; unknown if the responding node sees no leader.
        unreachable:
          type: boolean
          description: True if the member has not responded to the leader's heartbeats for 2 s, or if it is the leader and the responding node cannot connect to it; omitted otherwise. The status stays alive for the first 30 s.
        draining:
          type: boolean
          description: The member is being decommissioned.
        owned_partitions:
          type: integer
          format: int32
        copies:
          type: integer
          format: int32
          description: Number of follower replicas, which are those of partitions that other members lead.
        outbound_moves:
          type: integer
          format: int32
          description: Number of replicas that are moving to another member.
        voter:
          type: boolean
          description: The member counts toward the Raft quorum.
        leader:
          type: boolean
        heartbeat_age_seconds:
          type: number
          description: Measured by the responding node's clock.
        node_status:
          $ref: "#/components/schemas/NodeStatus"
        status_error:
          type: string
          description: With detail, the reason why node_status is missing.
        decommission_blocked:
          type: array
          description: What prevents a decommission in progress from finishing.
          items:
            $ref: "#/components/schemas/Blocker"
    Blocker:
      type: object
      required: [code, message]
      properties:
        code:
          type: string
          enum: [below_min_voters, no_healthy_majority, no_receivers, owner_dead, node_status_unavailable, held_back]
        message:
          type: string
          description: Human-readable explanation.
    DecommissionCheck:
      type: object
      required: [member, would_decommission, reasons, owned_partitions, copies]
      properties:
        member:
          type: string
        would_decommission:
          type: boolean
        reasons:
          type: array
          description: Why the member cannot be decommissioned.
          items:
            $ref: "#/components/schemas/Blocker"
        owned_partitions:
          type: integer
          format: int32
        copies:
          type: integer
          format: int32
          description: Number of follower replicas, which are those of partitions that other members lead.
    NodeStatus:
      type: object
      description: With detail, the member's report on its own state. Its disk field has free_bytes, total_bytes and, while the member rejects messages for lack of space, low. Its moves field is deprecated; use listMoves.
    Forgotten:
      type: object
      required: [id, voter]
      properties:
        id:
          type: string
        voter:
          type: boolean
          description: The removed server counted toward the Raft quorum.
    MoveList:
      type: object
      required: [moves]
      properties:
        moves:
          type: array
          items:
            $ref: "#/components/schemas/Move"
    Move:
      type: object
      required: [topic, partition, from, to, reason]
      properties:
        topic:
          type: string
        partition:
          type: integer
          format: int32
        from:
          type: string
          description: Empty if a replica is being added.
        to:
          type: string
          description: Empty if a replica is being removed.
        from_status:
          type: string
          enum: [alive, dead, draining, not_a_member]
        to_status:
          type: string
          enum: [alive, dead, draining, not_a_member]
        reason:
          type: string
          enum: [rebalance, drain, repair, replicas]
        started_at:
          type: string
          format: date-time
        blocked:
          type: string
          enum: [source_dead, target_dead, target_not_member, target_stuck]
          description: Why the move is blocked. target_stuck is reported only with detail.
        copied_bytes:
          type: integer
          format: int64
          description: With detail, the progress of the new replica.
        remaining_bytes:
          type: integer
          format: int64
    PartitionList:
      type: object
      required: [next_page_token, partitions]
      properties:
        next_page_token:
          type: string
          description: Empty on the last page.
        partitions:
          type: array
          items:
            $ref: "#/components/schemas/PartitionPlace"
    PartitionPlace:
      type: object
      required: [topic, partition, leader, replicas, in_sync, epoch, wanted]
      properties:
        topic:
          type: string
        partition:
          type: integer
          format: int32
        leader:
          type: string
          description: Empty while the partition has no leader.
        replicas:
          type: array
          description: Members assigned a replica, the preferred leader first.
          items:
            type: string
        in_sync:
          type: array
          description: Members that have every committed message.
          items:
            type: string
        epoch:
          type: integer
          format: int64
          description: Increases with every change.
        wanted:
          type: integer
          format: int32
          description: The topic's replica count. `replicas` follows a change within seconds.
    Error:
      type: object
      required: [error, code]
      properties:
        error:
          type: string
          description: Human-readable message.
        class:
          type: string
          description: For remote_check_failed, the kind of failure.
        checks:
          type: array
          description: For remote_check_failed, each member's result.
          items:
            $ref: "#/components/schemas/RemoteCheck"
        reasons:
          type: array
          description: For a rejected decommission, the reasons that a dry run lists.
          items:
            $ref: "#/components/schemas/Blocker"
        blocked_at:
          $ref: "#/components/schemas/BlockedRecord"
        lag_messages:
          type: integer
          format: int64
          description: For unshipped_records, the number of committed messages that the target lacks.
        lag_complete:
          type: boolean
          description: For unshipped_records, true if every partition reported and the membership did not change meanwhile.
        dispatch_backlog:
          type: object
          description: For unshipped_records, the number of accepted but uncommitted messages, by member.
        not_answering:
          type: array
          description: For unshipped_records, the members whose backlog is unknown.
          items:
            type: string
        code:
          type: string
          description: Stable code for programs. docs/errors.md explains each one.
          enum:
            - invalid_argument
            - invalid_json
            - message_required
            - messages_required
            - too_many_messages
            - invalid_base64
            - unknown_encoding
            - invalid_key
            - invalid_idempotency_key
            - invalid_header
            - client_header_required
            - receipt_handle_required
            - invalid_receipt_handle
            - too_many_receipt_handles
            - body_unreadable
            - body_too_large
            - message_too_large
            - unsupported_media_type
            - unsupported_content_encoding
            - authentication_required
            - invalid_credentials
            - session_ended
            - forbidden
            - too_many_failed_attempts
            - authentication_busy
            - authentication_unavailable
            - user_not_found
            - user_exists
            - redrive_running
            - redrive_not_found
            - access_key_not_found
            - access_key_exists
            - remote_not_found
            - remote_exists
            - remote_changed
            - remote_in_use
            - precondition_failed
            - old_release
            - too_many_remote_writes
            - origin_unsettled
            - topic_not_found
            - topic_exists
            - topic_name_taken
            - topic_changed
            - delayed_child
            - remote_child
            - remote_check_failed
            - not_blocked
            - unshipped_records
            - idempotency_key_reused
            - cancelled
            - already_delivered
            - message_not_found
            - idempotency_key_unsettled
            - too_many_idempotency_keys
            - schema_version_conflict
            - conflict
            - lease_gone
            - offset_aged_out
            - record_unreadable
            - not_linked
            - not_owner
            - owner_down
            - owner_unreachable
            - ack_not_delivered
            - ack_unanswered
            - member_not_found
            - not_implemented
            - too_many_in_flight
            - client_closed_request
            - internal
            - format_version
            - disk_reserve
            - node_draining
            - overloaded
            - schema_busy
            - batch_body_budget
            - control_plane_unavailable
            - outcome_unknown
            - incomplete
            - not_enough_replicas
            - all_members_draining
            - not_ready
            - shutting_down
    Status:
      type: object
      required: [status]
      properties:
        status:
          type: string
          enum: [ok, ready]
        degraded:
          type: array
          items:
            type: string
            enum: [raft_tls_certificate_expired, raft_tls_ca_expired]
    Topic:
      type: object
      required: [name, id, partitions, retention_ms, visibility_timeout_ms, max_in_flight_per_partition, max_acked_ahead_per_partition, created_at]
      properties:
        name:
          type: string
        id:
          type: string
          description: Changes when the topic is deleted and recreated.
          pattern: "^[0-9a-f]{16}$"
        restore_id:
          type: string
          description: Set if the topic was restored from a backup. Changes with each restore.
          pattern: "^[0-9a-f]{32}$"
        partitions:
          type: integer
          format: int32
        retention_ms:
          type: integer
          format: int64
          description: How long messages are kept. 0 means forever.
        visibility_timeout_ms:
          type: integer
          format: int64
          description: Length of a lease.
        retry_backoff_ms:
          type: array
          maxItems: 10
          description: Delays before the redelivery after a message's 1st, 2nd, ... nack without retry_after. The last one repeats. An empty list means no delay.
          items:
            type: integer
            format: int64
            minimum: 0
            maximum: 43200000
        max_in_flight_per_partition:
          type: integer
          format: int64
        max_acked_ahead_per_partition:
          type: integer
          format: int64
          description: Limit on the gaps between a partition's acked messages. At the limit, the partition delivers only the messages in those gaps.
        created_at:
          type: integer
          format: int64
          description: Unix seconds.
        replicas:
          type: integer
          format: int32
          description: Number of replicas of each partition. Omitted if 1.
        dedup_window_ms:
          type: integer
          format: int64
          description: How long idempotency keys are remembered, from 1 s to 24 h. Omitted for the default of 10 minutes.
        min_in_sync:
          type: integer
          format: int32
          description: Number of replicas that must have a message before it is visible. Omitted if the topic has one replica.
        max_age_ms:
          type: integer
          format: int64
          description: A message that was produced this long ago is dropped instead of delivered. 60000 to 31536000000, or 0 for no limit.
        delay_ms:
          type: integer
          format: int64
          description: The delay of messages that have none of their own, copies from a parent included. Up to 366 days; 0 or omitted means none.
        max_deliveries:
          type: integer
          format: int32
          description: Deliveries without an ack after which a message moves to the dead-letter topic. Omitted if there is no limit.
        dead_letter_topic:
          type: string
          description: Omitted if the topic has none.
        paused:
          type: boolean
          description: Consumers get no messages. Omitted if false.
        ordering:
          type: string
          description: The messages of each key are delivered in order. Omitted if the topic is not ordered.
        owner:
          type: string
        role:
          type: string
          enum: [standalone, parent, child]
        children:
          type: array
          description: For a parent, its children in the order they were attached.
          items:
            type: string
        parent:
          type: string
          description: For a child, its parent.
        attach_epoch:
          type: string
          description: For a child. Changes with each attach.
          pattern: "^[0-9a-f]{16}$"
        fanout_delay_ms:
          type: integer
          format: int64
          description: For a child, the delay before a message is copied.
        remote:
          $ref: "#/components/schemas/RemoteChild"
        attach_offsets:
          type: array
          description: For a child, the offset in each parent partition at which copying starts.
          items:
            type: integer
            format: int64
    Children:
      type: object
      required: [parent, parent_id, children]
      properties:
        parent:
          type: string
        parent_id:
          type: string
          description: The parent's id.
        parent_restore_id:
          type: string
          description: The parent's restore_id, if it has one.
        children:
          type: array
          items:
            $ref: "#/components/schemas/ChildStatus"
    ChildStatus:
      type: object
      required: [name, delay_ms, lag_messages, lag_complete]
      properties:
        name:
          type: string
        delay_ms:
          type: integer
          format: int64
        lag_messages:
          type: integer
          format: int64
          description: Number of committed parent messages that the child does not have yet.
        lag_complete:
          type: boolean
          description: False if a partition did not report. The lag is then a lower bound.
        remote:
          $ref: "#/components/schemas/RemoteChild"
        paused:
          type: boolean
          description: This field and the following ones are set only for remote children.
        state:
          type: string
          description: The state of the worst partition, which is running, paused, unknown, or the reason why nothing is sent.
        needs_attention:
          type: boolean
          description: The state lasts until an operator acts.
        advice:
          type: string
          description: What is wrong and how to fix it.
        lag_seconds:
          type: number
          description: The recovery point, which is the age of the oldest message that the target lacks.
        retention_headroom_seconds:
          type: number
          description: Time until retention may delete that message. Omitted if it never will.
        source_drained:
          type: boolean
          description: Every parent message before the start offsets is acked.
        blocked_at:
          $ref: "#/components/schemas/BlockedRecord"
        target_verified_at:
          type: [string, "null"]
          description: The oldest of the partition leaders' last successful checks of the target.
        last_success_at:
          type: [string, "null"]
          description: When the target last accepted messages.
        partitions:
          type: array
          description: Only with partitions=true.
          items:
            $ref: "#/components/schemas/RemotePartition"
    RemoteChild:
      type: object
      required: [name, topic, lanes]
      properties:
        name:
          type: string
          description: The name of the remote.
        topic:
          type: string
          description: The target topic.
        target_id:
          type: string
          description: The id of the target topic when it was attached, followed by a dot and its restore_id if it has one.
        from:
          type: string
          enum: [attach, unconsumed, earliest]
        lanes:
          type: integer
          format: int32
        paused:
          type: boolean
        pause_reason:
          type: string
        paused_by:
          type: string
          description: Shown only to admins.
        paused_at_ms:
          type: integer
          format: int64
        skip:
          type: object
          description: Skipped offsets, by partition.
        skip_committed_at_ms:
          type: object
          description: When each skipped message was committed, by partition and offset. A later message at the same offset is not skipped.
        created_by:
          type: string
          description: Shown only to admins.
    RemotePartition:
      type: object
      required: [partition, node, start_offset, state]
      properties:
        partition:
          type: integer
          format: int32
        node:
          type: string
        start_offset:
          type: integer
          format: int64
        next_offset:
          type: [integer, "null"]
          format: int64
          description: The first offset that the target may lack. Null if the partition leader did not report.
        high_watermark:
          type: [integer, "null"]
          format: int64
        ack_frontier:
          type: [integer, "null"]
          format: int64
          description: The first offset that is not acked in the parent.
        state:
          type: string
        last_success_at:
          type: [string, "null"]
        blocked_at:
          $ref: "#/components/schemas/BlockedRecord"
    BlockedRecord:
      type: [object, "null"]
      required: [partition, offset, state]
      properties:
        partition:
          type: integer
          format: int32
        offset:
          type: integer
          format: int64
        state:
          type: string
          enum: [rejected_record, record_too_large]
        committed_at_ms:
          type: integer
          format: int64
          description: When the message was committed to the parent, in Unix milliseconds.
    CreatedStub:
      allOf:
        - $ref: "#/components/schemas/Topic"
        - type: object
          properties:
            warnings:
              type: array
              items:
                type: string
    AttachDryRun:
      type: object
      required: [dry_run, attach_offsets, checks, warnings]
      properties:
        dry_run:
          type: boolean
        attach_offsets:
          type: array
          items:
            type: integer
            format: int64
        checks:
          type: array
          items:
            $ref: "#/components/schemas/RemoteCheck"
        warnings:
          type: array
          items:
            type: string
        capabilities:
          $ref: "#/components/schemas/RemoteCapabilities"
    PauseChild:
      type: object
      properties:
        reason:
          type: string
          description: Printable text, at most 256 bytes.
    ResumeChild:
      type: object
      properties:
        accept_target:
          type: boolean
          description: Resume even if the target topic was recreated or restored.
    SkipRecord:
      type: object
      required: [partition, offset]
      properties:
        partition:
          type: integer
          format: int32
        offset:
          type: integer
          format: int64
    AttachChild:
      type: object
      required: [child]
      properties:
        child:
          type: string
        delay_ms:
          type: integer
          format: int64
          description: Delay before a message is copied. Cannot be changed while the child is attached.
        remote:
          type: string
          description: Creates a remote child on this remote. The following fields require it.
        remote_topic:
          type: string
          description: The target topic. Defaults to the parent's name.
        from:
          type: string
          enum: [attach, unconsumed, earliest]
        lanes:
          type: integer
          format: int32
          description: Requests in flight per partition, 1 (the default) to 8.
        dry_run:
          type: boolean
    TopicPage:
      type: object
      required: [next_page_token, topics]
      properties:
        next_page_token:
          type: string
          description: Empty on the last page.
        topics:
          type: array
          items:
            $ref: "#/components/schemas/ListedTopic"
    ListedTopic:
      allOf:
        - $ref: "#/components/schemas/Topic"
        - type: object
          properties:
            messages:
              $ref: "#/components/schemas/Depth"
            partial:
              type: boolean
              description: The counts omit at least one partition.
    Depth:
      type: object
      required: [ready, leased, delayed, oldest_ready_age_ms, oldest_unsettled_age_ms]
      properties:
        ready:
          type: integer
          format: int64
        leased:
          type: integer
          format: int64
        delayed:
          type: integer
          format: int64
          description: Messages that are scheduled, or wait for a retry.
        oldest_ready_age_ms:
          type: integer
          format: int64
          description: Time since the oldest ready message was committed, or 0 if there is none.
        blocked_by:
          type: string
          enum: [max_in_flight_per_partition, max_acked_ahead_per_partition]
          description: The topic setting that keeps ready messages from being delivered. For a topic, that of any of its partitions. Absent if there is none.
        oldest_unsettled_age_ms:
          type: integer
          format: int64
          description: The same for the oldest message that is not acked, without the scheduled ones.
        pending:
          type: integer
          format: int64
          description: Messages that are accepted but not yet visible to consumers. Reported only for a whole topic, and omitted if 0.
    Stats:
      type: object
      required: [time_ms, step_ms, totals, matched, topics, partial, missing]
      properties:
        time_ms:
          type: integer
          format: int64
          description: When the nodes were asked, in Unix milliseconds.
        step_ms:
          type: integer
          format: int64
          description: The time between two points of a series.
        totals:
          $ref: "#/components/schemas/StatsTotals"
        matched:
          type: integer
          format: int64
          description: The number of topics that pass search and filter.
        topics:
          type: array
          items:
            $ref: "#/components/schemas/StatsRow"
        partial:
          type: boolean
          description: A partition of a topic that the caller may read is not counted.
        missing:
          type: array
          items:
            $ref: "#/components/schemas/MissingNode"
          description: Members whose figures are missing. A caller who is not an admin sees only leaders of topics that the caller may read.
    StatsTotals:
      type: object
      description: Of all topics that the caller may read, whatever search and filter say. Messages in dead-letter topics count only as dead.
      required: [topics, ready, leased, delayed, dead, oldest_ready_age_ms, rates, spark]
      properties:
        topics:
          type: integer
          format: int64
        ready:
          type: integer
          format: int64
        leased:
          type: integer
          format: int64
        delayed:
          type: integer
          format: int64
        dead:
          type: integer
          format: int64
        oldest_ready_age_ms:
          type: integer
          format: int64
        rates:
          $ref: "#/components/schemas/Rates"
        spark:
          $ref: "#/components/schemas/RateSeries"
    StatsRow:
      type: object
      description: The figures of a topic. Only a page has spark, and only for topics with traffic in the last 2 minutes.
      required: [name, ready, leased, delayed, oldest_ready_age_ms, rates]
      properties:
        name:
          type: string
        ready:
          type: integer
          format: int64
        leased:
          type: integer
          format: int64
        delayed:
          type: integer
          format: int64
        oldest_ready_age_ms:
          type: integer
          format: int64
        blocked_by:
          type: string
          description: The setting that holds ready messages back.
        rates:
          $ref: "#/components/schemas/Rates"
        partial:
          type: boolean
          description: A partition of the topic or of its dead-letter topic is not counted.
        dead:
          type: integer
          format: int64
          description: The messages in its dead-letter topic, or 0 without one. Absent if the caller may not read that topic.
        dead_letter_topic:
          type: string
        is_dead_letter_topic:
          type: boolean
        paused:
          type: boolean
        parent:
          type: string
        remote:
          type: boolean
          description: It is a remote child, which has no figures here.
        redriven:
          type: boolean
          description: It has redrive tasks, running or not.
        spark:
          $ref: "#/components/schemas/RateSeries"
    TopicStats:
      allOf:
        - $ref: "#/components/schemas/StatsRow"
        - type: object
          required: [time_ms, step_ms, missing, history]
          properties:
            time_ms:
              type: integer
              format: int64
              description: When the nodes were asked, in Unix milliseconds.
            step_ms:
              type: integer
              format: int64
              description: The time between two points of a series.
            missing:
              type: array
              items:
                $ref: "#/components/schemas/MissingNode"
              description: Members whose figures are missing. A caller who is not an admin sees only leaders of topics that the caller may read.
            history:
              $ref: "#/components/schemas/TopicHistory"
    TopicHistory:
      type: object
      description: 120 points, oldest first. Point i covers the step that begins at start_ms + i * step_ms, and the last one is the present.
      required: [start_ms, ready, leased, delayed, produced, delivered, acked]
      properties:
        start_ms:
          type: integer
          format: int64
        ready:
          type: array
          items:
            type: integer
            format: int64
        leased:
          type: array
          items:
            type: integer
            format: int64
        delayed:
          type: array
          items:
            type: integer
            format: int64
        produced:
          type: array
          items:
            type: number
        delivered:
          type: array
          items:
            type: number
        acked:
          type: array
          items:
            type: number
    Rates:
      type: object
      description: Messages per second over the last 5 to 10 s.
      required: [produced, delivered, acked]
      properties:
        produced:
          type: number
        delivered:
          type: number
        acked:
          type: number
    RateSeries:
      type: object
      description: Messages per second in 24 steps, oldest first. The last point is the current rate.
      required: [produced, delivered, acked]
      properties:
        produced:
          type: array
          items:
            type: number
        delivered:
          type: array
          items:
            type: number
        acked:
          type: array
          items:
            type: number
    MissingNode:
      type: object
      required: [node, reason]
      properties:
        node:
          type: string
        reason:
          type: string
          description: One of dead, unreachable and no_rates (the member runs an older release).
    PeekPage:
      type: object
      required: [messages, next]
      properties:
        messages:
          type: array
          items:
            $ref: "#/components/schemas/Peeked"
        missing_partitions:
          type: array
          description: Partitions that did not respond.
          items:
            type: integer
            format: int32
        next:
          type: string
          description: Empty on the last page.
    Peeked:
      allOf:
        - $ref: "#/components/schemas/Message"
        - type: object
          required: [payload_truncated, size, age_ms, lease_ends_in_ms, due_in_ms]
          properties:
            payload_truncated:
              type: boolean
            size:
              type: integer
              format: int32
              description: Size of the full payload in bytes.
            age_ms:
              type: integer
              format: int64
            lease_ends_in_ms:
              type: integer
              format: int64
              description: 0 unless the message is leased.
            due_in_ms:
              type: integer
              format: int64
              description: Time until a delayed message is ready; otherwise 0.
            last_reason:
              type: string
              description: The reason of the last nack. Omitted if there is none.
    Offsets:
      type: object
      required: [offsets]
      properties:
        offsets:
          type: array
          items:
            $ref: "#/components/schemas/PartitionOffset"
        missing_partitions:
          type: array
          description: Partitions that did not respond.
          items:
            type: integer
            format: int32
    PartitionOffset:
      type: object
      required: [partition, offset]
      properties:
        partition:
          type: integer
          format: int32
        offset:
          type: integer
          format: int64
    Purged:
      type: object
      required: [purged]
      properties:
        purged:
          type: integer
          format: int64
          description: Number of ready messages that were discarded.
        freed_bytes:
          type: integer
          format: int64
          description: Bytes freed on one replica.
        kept:
          type: integer
          format: int64
          description: Number of messages that could not be deleted from disk.
    RedriveOptions:
      type: object
      properties:
        to:
          type: string
          description: The destination. Without it, each dead letter goes to the topic where it died.
        max_per_second:
          type: integer
          format: int32
          description: Over all partitions, at most 1000000. 0 means no limit.
        limit:
          type: integer
          format: int64
          description: Move at most this many messages. 0 means all.
    RedriveTask:
      type: object
      required: [id, state, started_at_ms, total, moved, left, failed]
      properties:
        id:
          type: string
          description: 32 hexadecimal digits.
        state:
          type: string
          enum: [running, cancelling, completed, cancelled, failed]
        started_at_ms:
          type: integer
          format: int64
          description: Unix milliseconds.
        to:
          type: string
          description: Omitted if messages go to their source.
        max_per_second:
          type: integer
          format: int32
          description: Omitted if there is no limit.
        limit:
          type: integer
          format: int64
          description: Omitted if there is none.
        total:
          type: integer
          format: int64
          description: Messages to move, counted at the start.
        moved:
          type: integer
          format: int64
          description: Messages that are stored in their destination and settled here.
        left:
          type: integer
          format: int64
          description: Messages that are still to be moved.
        failed:
          type: integer
          format: int64
          description: Messages that cannot be moved. They stay in the topic.
        last_failure:
          type: string
          description: Why the latest of them failed.
        error:
          type: string
          description: Why the whole task fails.
    RedriveHistory:
      allOf:
        - $ref: "#/components/schemas/RedriveTask"
        - type: object
          properties:
            earlier:
              type: array
              description: Up to 9 earlier tasks, newest first.
              items:
                $ref: "#/components/schemas/RedriveTask"
    Seek:
      type: object
      required: [to]
      properties:
        to:
          type: string
          description: A time (RFC 3339, 2026-01-31 or 2026-01-31 23:59:00; UTC if it has no zone), Unix seconds or milliseconds, oldest or newest. At most one minute in the future. Every message from there on is delivered, acked or not, and no earlier one.
    TopicDetails:
      allOf:
        - $ref: "#/components/schemas/Topic"
        - type: object
          required: [schema_version, messages, partition_stats]
          properties:
            schema_version:
              type: integer
              format: int32
              description: 0 if the topic has no schema.
            schema: {}
            messages:
              $ref: "#/components/schemas/Depth"
            partition_stats:
              type: array
              items:
                $ref: "#/components/schemas/PartitionStats"
            partial:
              type: boolean
              description: At least one partition's leader did not respond.
    PartitionStats:
      type: object
      required: [index, segments, oldest_offset, next_offset, high_watermark, size_bytes, owner_node, status]
      properties:
        index:
          type: integer
          format: int32
        segments:
          type: integer
          format: int32
        oldest_offset:
          type: integer
          format: int64
        next_offset:
          type: integer
          format: int64
        high_watermark:
          type: integer
          format: int64
          description: One past the last visible offset.
        first_unsettled_offset:
          type: integer
          format: int64
          description: The first offset that is not acked.
        size_bytes:
          type: integer
          format: int64
        oldest_segment_at:
          type: integer
          format: int64
          description: Unix seconds.
        owner_node:
          type: string
        status:
          type: string
          enum: [ok, under_replicated, owner_unavailable, waiting_for_leader]
          description: An under_replicated partition is available, but has fewer in-sync replicas than the topic's replica count. With owner_unavailable and waiting_for_leader, the numbers are zero.
        owner_liveness:
          type: string
          enum: [dead, unreachable, unknown, unassigned]
        messages:
          $ref: "#/components/schemas/Depth"
        replicas:
          type: array
          description: Nodes assigned a replica, the preferred leader first. Omitted if the partition has only ever had one replica.
          items:
            type: string
        in_sync:
          type: array
          description: Nodes that have every committed message.
          items:
            type: string
        epoch:
          type: integer
          format: int64
          description: Increases with every change of the leader, the replicas or the in-sync replicas.
        behind_bytes:
          type: object
          description: Bytes that each new replica still lacks, by node.
          additionalProperties:
            type: integer
            format: int64
        stuck:
          type: array
          description: The nodes in behind_bytes whose replica has made no progress for a minute, and a node that has rejected the leadership for as long.
          items:
            type: string
    CreateTopic:
      type: object
      required: [name]
      properties:
        name:
          type: string
        partitions:
          type: integer
          format: int32
        retention_ms:
          type: integer
          format: int64
        visibility_timeout_ms:
          type: integer
          format: int64
        retry_backoff_ms:
          type: array
          maxItems: 10
          description: Delays before the redelivery after a message's 1st, 2nd, ... nack without retry_after. The last one repeats. An empty list means no delay.
          items:
            type: integer
            format: int64
            minimum: 0
            maximum: 43200000
        max_in_flight_per_partition:
          type: integer
          format: int64
        max_acked_ahead_per_partition:
          type: integer
          format: int64
        replicas:
          type: integer
          format: int32
          description: Number of replicas of each partition, each on a different node.
        dedup_window_ms:
          type: integer
          format: int64
          description: How long idempotency keys are remembered, from 1 s to 24 h. 0 selects the default of 10 minutes.
        min_in_sync:
          type: integer
          format: int32
          description: Number of replicas that must have a message before it is visible. 0 means a majority.
        max_age_ms:
          type: integer
          format: int64
          description: A message that was produced this long ago is dropped instead of delivered. 60000 to 31536000000, or 0 for no limit.
        delay_ms:
          type: integer
          format: int64
          description: The delay of messages that have none of their own, copies from a parent included. Up to 366 days; 0 or omitted means none.
        max_deliveries:
          type: integer
          format: int32
          description: Deliveries without an ack after which a message moves to the dead-letter topic, up to 1000. 0 means no limit.
        dead_letter_topic:
          type: string
          description: An existing topic that the caller owns or may produce to. With max_deliveries, the default is the name of the topic followed by .dead, which is created.
        paused:
          type: boolean
          description: Deliver no messages until an alter sets this to false.
        ordering:
          type: string
          description: With key, the messages of each key are delivered in order (FIFO), and the topic may have 1 or 2 partitions. Neither can be changed later.
        schema:
          type: [object, boolean]
          description: A JSON Schema, or true.
        parent:
          type: string
          description: Create the topic as a child of this topic.
        fanout_delay_ms:
          type: integer
          format: int64
          description: For a child, the delay before a message is copied.
        owner:
          type: string
          description: Ignored.
    AlterTopic:
      type: object
      properties:
        visibility_timeout_ms:
          type: integer
          format: int64
          description: Applies to leases taken or extended from now on. 0 means the default.
        retention_ms:
          type: integer
          format: int64
        retry_backoff_ms:
          type: array
          maxItems: 10
          description: Delays before the redelivery after a message's 1st, 2nd, ... nack without retry_after. The last one repeats. An empty list means no delay.
          items:
            type: integer
            format: int64
            minimum: 0
            maximum: 43200000
        max_in_flight_per_partition:
          type: integer
          format: int64
        max_acked_ahead_per_partition:
          type: integer
          format: int64
        replicas:
          type: integer
          format: int32
          description: Can be raised or lowered. Existing partitions gain or lose replicas.
        dedup_window_ms:
          type: integer
          format: int64
          description: How long idempotency keys are remembered, from 1 s to 24 h. 0 selects the default of 10 minutes.
        min_in_sync:
          type: integer
          format: int32
          description: 0 means a majority of the replicas.
        max_age_ms:
          type: integer
          format: int64
          description: A message that was produced this long ago is dropped instead of delivered. 60000 to 31536000000, or 0 for no limit.
        delay_ms:
          type: integer
          format: int64
          description: The delay of messages that have none of their own, copies from a parent included. Up to 366 days; 0 or omitted means none.
        max_deliveries:
          type: integer
          format: int32
          description: Up to 1000. 0 removes the limit and keeps the dead-letter topic.
        dead_letter_topic:
          type: string
          description: As in a create. An empty string removes it or, while max_deliveries is not 0, selects the default.
        paused:
          type: boolean
          description: True stops deliveries and false resumes them. Produces, acks and fan-out continue.
        ordering:
          type: string
          description: Fixed at create. Any value but the current one is rejected.
        partitions:
          type: integer
          format: int32
          description: Can only be increased, and not on an ordered topic or its parent.
        schema:
          type: [object, boolean, "null"]
          description: The next schema version. null removes the schema.
        schema_base_version:
          type: integer
          format: int32
          description: Apply schema only if this is the current version. 0 means that there is none yet.
    SchemaHistory:
      type: object
      required: [topic, version, versions]
      properties:
        topic:
          type: string
        version:
          type: integer
          format: int32
        versions:
          type: array
          items:
            type: object
            required: [version, schema]
            properties:
              version:
                type: integer
                format: int32
              schema:
                type: [object, boolean]
    ProduceBatch:
      type: object
      required: [messages]
      properties:
        origin:
          description: Identifies an ordered stream whose messages are deduplicated. Send one batch of it at a time. Choose an unguessable value and keep it secret, because anyone who knows it can make later messages count as duplicates.
          type: string
          minLength: 1
          maxLength: 256
        topic_id:
          description: With origin, the id that the topic must have, followed by a dot and its restore_id if it has one.
          type: string
        messages:
          type: array
          minItems: 1
          maxItems: 1000
          items:
            type: object
            required: [payload]
            properties:
              payload:
                description: Any JSON value, stored as written, or a base64 string if payload_encoding is base64.
              payload_encoding:
                type: string
                enum: [base64, json]
              key:
                type: string
              key_encoding:
                type: string
                enum: [base64]
              partition:
                type: integer
                format: int32
              source_offset:
                type: integer
                format: int64
                description: Required with origin. Must increase.
                minimum: 0
              source_time_ms:
                type: integer
                format: int64
                description: Required with origin. When the source stored the message. Must not decrease.
                minimum: 0
              headers:
                description: Up to 128 headers. A name has 1 to 256 characters, keeps its case, and must not begin with narad-. Payload and headers share 1 MiB.
                type: object
                additionalProperties:
                  type: string
              header_encodings:
                description: The headers whose values are given in base64.
                type: object
                additionalProperties:
                  type: string
                  enum: [base64]
              ttl_ms:
                description: Time to live, as the ttl parameter of a single produce.
                type: integer
                format: int64
                minimum: 0
                maximum: 31536000000
              attributes:
                type: string
                description: only with origin; what a remote child sends of a message besides key and payload. Opaque, in base64
              delay_ms:
                description: Keep the message from consumers for this long. Up to 366 days. 0 overrides the topic's delay_ms.
                type: integer
                format: int64
                minimum: 0
              deliver_at_ms:
                description: Keep the message from consumers until this Unix time in milliseconds. Not together with delay_ms.
                type: integer
                format: int64
                minimum: 0
              idempotency_key:
                description: Same as the Idempotency-Key header of a single produce.
                type: string
                minLength: 1
                maxLength: 256
    Accepted:
      type: object
      required: [accepted]
      properties:
        accepted:
          type: integer
          format: int32
        ids:
          description: The id of each message, in batch order. Omitted for a batch with an origin.
          type: array
          items:
            type: string
    Place:
      type: object
      required: [partition, offset]
      properties:
        partition:
          type: integer
          format: int32
        offset:
          type: integer
          format: int64
    Committed:
      type: object
      required: [accepted, positions]
      properties:
        accepted:
          type: integer
          format: int32
        positions:
          description: The position of each message, in batch order.
          type: array
          items:
            $ref: "#/components/schemas/Place"
        ids:
          description: The id of each message, in batch order.
          type: array
          items:
            type: string
    Message:
      type: object
      required: [topic, partition, offset, payload, timestamp]
      properties:
        topic:
          type: string
        partition:
          type: integer
          format: int32
        offset:
          type: integer
          format: int64
        key:
          type: string
        key_encoding:
          type: string
          enum: [base64]
        payload:
          description: The stored JSON unchanged, or a string with text or base64. JSON that common parsers cannot read (over 100 levels deep, a number over 1000 characters, half a surrogate pair) is returned as text.
        payload_encoding:
          type: string
          enum: [base64, json]
          description: For a string payload, base64 for binary data, or json if the stored bytes are that JSON string. Omitted for text.
        timestamp:
          type: integer
          format: int64
          description: Commit time in Unix seconds.
        id:
          type: string
          description: The UUID that the produce returned. Omitted if a node of an older release served the message.
        headers:
          description: The producer's headers and trace context, and for a dead letter the headers that begin with narad-. Omitted if there are none.
          type: object
          additionalProperties:
            type: string
        header_encodings:
          description: The headers whose values are not UTF-8, and are shown in base64.
          type: object
          additionalProperties:
            type: string
            enum: [base64]
        header_types:
          description: The types of the headers that were sent as SQS message attributes of a type other than String, such as Number or Binary.png.
          type: object
          additionalProperties:
            type: string
        receipt_handle:
          type: string
          description: Identifies the lease for ack, nack and extend. Omitted when read by offset.
        delivery_count:
          type: integer
          format: int32
          description: 1 for the first delivery. Omitted when read by offset.
        payload_text:
          type: string
          description: Only in a stream, for a JSON payload with line breaks, which are spaces in payload. The stored text, with any white space around the value.
    StreamEnd:
      description: The last line of a consume stream.
      type: object
      required: [end]
      properties:
        end:
          description: The error that a consume would have got as its response.
          type: object
          required: [status, code, error]
          properties:
            status:
              type: integer
              format: int32
            code:
              type: string
            error:
              type: string
    MessageBatch:
      type: object
      required: [messages]
      properties:
        messages:
          type: array
          minItems: 1
          items:
            $ref: "#/components/schemas/Message"
    AckBatch:
      type: object
      required: [receipt_handles]
      properties:
        receipt_handles:
          type: array
          minItems: 1
          maxItems: 100
          items:
            type: string
        retry_after_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 43200000
          description: Of a nack. Like the parameter retry_after.
        reason:
          type: string
          description: Of a nack. Like the parameter reason.
        dead:
          type: boolean
          description: Of a nack. Like the parameter dead.
        lease_ms:
          type: integer
          format: int64
          minimum: 1000
          maximum: 43200000
          description: Of an extend. Like the parameter lease.
    AckResults:
      type: object
      required: [results]
      properties:
        results:
          type: array
          items:
            type: object
            required: [status]
            properties:
              status:
                type: integer
                format: int32
                description: The status that a request for this handle alone would have returned.
              error:
                type: string
              code:
                type: string
    RemoteSettings:
      type: object
      properties:
        url:
          type: string
          maxLength: 2048
        username:
          type: string
        password:
          description: 24 to 72 bytes.
          type: string
          writeOnly: true
        ca_pem:
          description: 1 to 16 certificates. Empty selects the system's root CAs.
          type: string
        limits:
          $ref: "#/components/schemas/RemoteLimits"
    CreateRemote:
      allOf:
        - $ref: "#/components/schemas/RemoteSettings"
        - type: object
          required: [name, url, username, password]
          properties:
            name:
              type: string
              pattern: "^[a-z][a-z0-9-]{0,62}$"
    RemoteLimits:
      type: object
      properties:
        max_in_flight:
          type: integer
          format: int32
          minimum: 1
          maximum: 256
          default: 32
        request_timeout_ms:
          type: integer
          format: int64
          minimum: 5000
          maximum: 120000
          default: 30000
        idle_conn_timeout_ms:
          type: integer
          format: int64
          minimum: 1000
          maximum: 300000
          default: 30000
        conn_max_age_ms:
          type: integer
          format: int64
          minimum: 10000
          maximum: 3600000
          default: 300000
        check_interval_ms:
          type: integer
          format: int64
          minimum: 10000
          maximum: 3600000
          default: 60000
        compression:
          type: string
          enum: [none, zstd]
    Remote:
      type: object
      required: [name, id, url, username, password, credential_version, limits, revision, created_at, created_by, links]
      properties:
        name:
          type: string
        id:
          type: string
        url:
          type: string
        username:
          type: string
        password:
          type: object
          required: [fingerprint, set_at, set_by, key_version]
          properties:
            fingerprint:
              type: string
            set_at:
              type: string
              format: date-time
            set_by:
              type: string
            key_version:
              type: string
        credential_version:
          type: integer
          format: int64
        ca_pem_sha512:
          type: string
        limits:
          $ref: "#/components/schemas/RemoteLimits"
        revision:
          type: integer
          format: int64
        created_at:
          type: string
          format: date-time
        created_by:
          type: string
        links:
          type: array
          items:
            description: A remote child, as parent/child.
            type: string
        nodes:
          type: array
          items:
            $ref: "#/components/schemas/RemoteOnNode"
    RemoteOnNode:
      type: object
      required: [node, state]
      properties:
        node:
          type: string
        state:
          type: string
          enum: [ready, stale, credential_unreadable, node_insecure, missing, unknown]
        credential_version:
          type: integer
          format: int64
        key_version:
          type: string
        fingerprint:
          type: string
        last_ok_at:
          type: string
          format: date-time
        last_error:
          description: The kind of failure, if the last batch or check failed.
          type: string
        rtt_ms:
          description: Round-trip time of the last connect. Only with remotes.allowed_hosts.
          type: number
        server_cert_not_after:
          type: string
          format: date-time
    RemoteList:
      type: object
      required: [allowlist, remotes]
      properties:
        allowlist:
          type: string
          enum: [set, none]
        key:
          type: object
          properties:
            key_version:
              type: string
            first_sealed_at:
              type: string
              format: date-time
            seals:
              type: integer
              format: int64
        remotes:
          type: array
          items:
            $ref: "#/components/schemas/Remote"
        lingering:
          type: array
          items:
            type: object
            required: [name, holding]
            properties:
              name:
                description: The name of a deleted remote.
                type: string
              holding:
                type: array
                items:
                  description: A member that still holds the remote.
                  type: string
        not_answering:
          type: array
          items:
            type: string
    TestRemote:
      type: object
      required: [topic]
      properties:
        topic:
          description: The target topic on the remote.
          type: string
        source:
          description: The local topic to replicate.
          type: string
    RemoteVerdict:
      type: object
      required: [remote, result, checks]
      properties:
        remote:
          type: string
        result:
          type: string
          enum: [pass, fail]
        class:
          description: Why the check failed.
          type: string
        advice:
          type: string
        checks:
          type: array
          items:
            $ref: "#/components/schemas/RemoteCheck"
        warnings:
          type: array
          items:
            type: string
        capabilities:
          $ref: "#/components/schemas/RemoteCapabilities"
    RemoteCheck:
      type: object
      required: [node, result]
      properties:
        node:
          type: string
        result:
          type: string
          enum: [pass, fail]
        class:
          description: Why the check failed.
          type: string
        credential_version:
          type: integer
          format: int64
        target_id:
          type: string
        rtt_ms:
          description: Round-trip time of the last connect. Only with remotes.allowed_hosts.
          type: number
        server_cert_not_after:
          type: string
          format: date-time
    RemoteCapabilities:
      type: object
      required: [max_messages, zstd, origins]
      properties:
        max_messages:
          type: integer
          format: int32
        zstd:
          type: boolean
        origins:
          type: boolean
    Reencrypted:
      type: object
      required: [reencrypted, already_current, failed]
      properties:
        key_version:
          type: string
        reencrypted:
          type: array
          items:
            type: string
        already_current:
          type: array
          items:
            type: string
        failed:
          type: array
          items:
            type: object
            required: [name, reason]
            properties:
              name:
                type: string
              reason:
                type: string
                enum: [key_unknown, open_failed]
        access_keys:
          $ref: "#/components/schemas/ReencryptedKeys"
    ReencryptedKeys:
      type: object
      description: The ids of the access keys, by outcome. Absent if the cluster has none.
      required: [reencrypted, already_current, failed]
      properties:
        reencrypted:
          type: array
          items:
            type: string
        already_current:
          type: array
          items:
            type: string
        failed:
          type: array
          items:
            type: object
            required: [access_key_id, username, reason]
            properties:
              access_key_id:
                type: string
              username:
                type: string
              reason:
                type: string
                enum: [key_unknown, open_failed]
    CreateAccessKey:
      type: object
      description: Without fields, the id and the secret are generated. An admin may give both.
      additionalProperties: false
      properties:
        access_key_id:
          type: string
          pattern: "^[A-Za-z0-9]{3,128}$"
        secret_access_key:
          type: string
          pattern: "^[A-Za-z0-9]{16,128}$"
    AccessKey:
      type: object
      required: [access_key_id, username, created_at_ms, created_by, encryption]
      properties:
        access_key_id:
          type: string
        secret_access_key:
          type: string
          description: Only in the response to the request that generated it.
        username:
          type: string
        created_at_ms:
          type: integer
          format: int64
        created_by:
          type: string
        encryption:
          type: string
          description: Which cluster secret decrypts the key on the node that responded. An unreadable key does not work there.
          enum: [current, previous, unreadable]
    AccessKeyList:
      type: object
      required: [access_keys]
      properties:
        access_keys:
          type: array
          items:
            $ref: "#/components/schemas/AccessKey"
    Session:
      type: object
      required: [security_enabled, username, admin, grants]
      properties:
        token:
          type: string
          description: Only in the response to a sign-in. Send it in the Authorization header, after the word Bearer.
        security_enabled:
          type: boolean
        username:
          type: string
          description: Empty without credentials, and with security off.
        admin:
          type: boolean
          description: The caller may do everything. Always true with security off.
        root:
          type: boolean
          description: Present for the root admin.
        grants:
          type: array
          items:
            $ref: "#/components/schemas/Grant"
        expires_at_ms:
          type: integer
          format: int64
          description: When the session expires, in Unix milliseconds. Absent without a session token.
    User:
      type: object
      required: [username, created_at_ms, updated_at_ms]
      properties:
        username:
          type: string
        grants:
          type: array
          items:
            $ref: "#/components/schemas/Grant"
        root:
          type: boolean
        created_at_ms:
          type: integer
          format: int64
        updated_at_ms:
          type: integer
          format: int64
    Grant:
      type: object
      required: [action]
      properties:
        action:
          type: string
          enum: [produce, consume, read, create, admin]
        patterns:
          type: array
          description: Topic names, or prefixes followed by an asterisk. The admin action takes none.
          items:
            type: string
    CreateUser:
      type: object
      required: [username, password]
      properties:
        username:
          type: string
        password:
          type: string
          description: 1 to 72 bytes, without NUL.
        grants:
          type: array
          items:
            $ref: "#/components/schemas/Grant"
    SetGrants:
      type: object
      required: [grants]
      properties:
        grants:
          type: array
          items:
            $ref: "#/components/schemas/Grant"
    SetPassword:
      type: object
      required: [new_password]
      properties:
        new_password:
          type: string
          description: 1 to 72 bytes, without NUL.
        current_password:
          type: string
          description: Required unless the caller is an admin.
