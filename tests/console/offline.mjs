// Takes instances offline as a user does.

/** Clicks on "Take offline" in `place`, and accepts the dialog as it opens. */
export async function takeOffline(place) {
  await place.getByRole("button", { name: "Take offline" }).click();
  await place.page().getByRole("dialog").getByRole("button", { name: "Take offline" }).click();
}
