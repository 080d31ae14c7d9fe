/** The Pub/Sub channels on which events are published. */
export const CHANNELS = ["+switch-master", "+slave", "+sdown", "-sdown", "+odown", "-odown"] as const;
