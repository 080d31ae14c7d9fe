/** Answers may overtake each other: one is passed on unless that to a later question has been. */
export function newestOnly(): <Answer>(
  asked: Promise<Answer>,
  take: (answer: Answer) => void,
) => Promise<void> {
  let [count, taken] = [0, 0];
  return async (asked, take) => {
    const number = ++count;
    const answer = await asked;
    if (number < taken) return;
    taken = number;
    take(answer);
  };
}
