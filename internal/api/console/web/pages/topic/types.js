// The API's responses, as far as the page of a topic reads them.

/**
 * @typedef {number | bigint} Int64
 *
 * @typedef {object} Depth
 * @property {number} ready
 * @property {number} leased
 * @property {number} delayed
 * @property {number} oldest_ready_age_ms
 * @property {number} [pending]
 * @property {string} [blocked_by]
 *
 * @typedef {object} Partition
 * @property {number} index
 * @property {Int64} oldest_offset
 * @property {Int64} high_watermark
 * @property {number} size_bytes
 * @property {string} owner_node
 * @property {"ok" | "under_replicated" | "owner_unavailable" | "waiting_for_leader"} status
 * @property {Depth} [messages]
 * @property {string[]} [replicas]
 * @property {string[]} [in_sync]
 * @property {Record<string, number>} [behind_bytes]
 * @property {string[]} [stuck]
 *
 * @typedef {object} Topic
 * @property {string} name
 * @property {string} id
 * @property {number} partitions
 * @property {number} created_at
 * @property {number} retention_ms
 * @property {number} visibility_timeout_ms
 * @property {number[]} [retry_backoff_ms]
 * @property {Int64} max_in_flight_per_partition
 * @property {Int64} max_acked_ahead_per_partition
 * @property {number} [replicas]
 * @property {number} [min_in_sync]
 * @property {number} [dedup_window_ms]
 * @property {number} [max_age_ms]
 * @property {number} [delay_ms]
 * @property {number} [max_deliveries]
 * @property {string} [dead_letter_topic]
 * @property {boolean} [paused]
 * @property {string} [ordering]
 * @property {string} [owner]
 * @property {string[]} [children]
 * @property {string} [parent]
 * @property {number} [fanout_delay_ms]
 * @property {{name: string, topic: string}} [remote]
 * @property {number} schema_version
 * @property {string} [schema_text]
 * @property {Depth} messages
 * @property {Partition[]} partition_stats
 * @property {boolean} [partial]
 *
 * @typedef {"ready" | "leased" | "delayed" | "produced" | "delivered" | "acked"} Series
 *
 * @typedef {object} Stats
 * @property {number} step_ms
 * @property {number} [dead] Absent if the user may not read the dead-letter topic.
 * @property {boolean} [is_dead_letter_topic]
 * @property {{produced: number, delivered: number, acked: number}} rates
 * @property {{node: string, reason: string}[]} missing
 * @property {{start_ms: number} & Record<Series, (number | null)[]>} history
 *
 * @typedef {object} Child
 * @property {string} name
 * @property {number} delay_ms
 * @property {number} lag_messages
 * @property {boolean} lag_complete
 * @property {{name: string, topic: string}} [remote]
 * @property {boolean} [paused]
 * @property {string} [state]
 * @property {boolean} [needs_attention]
 * @property {string} [advice]
 * @property {number} [lag_seconds]
 */

export {};
